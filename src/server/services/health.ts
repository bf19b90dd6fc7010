import type { Health, ServingStatus } from '../../api/admin/health.js';
import { realClock } from '../../nodejs/clock.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { Timer } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import type { PeriodicClock } from '../../runtime/sleep.js';
import { keyValueService } from '../../api/kv/methods.js';

/** A lone replica serves after a few syncs. The polls therefore begin at this interval, and slow down as time passes. */
const firstPollMs = 2;

/**
 * Polls whether a replica serves and reports the first status and every change. It polls four times per Hello interval,
 * so that the loss of the majority is reported soon after the second missed Hello. Returns a function that stops it.
 */
export function watchHealth(
  clock: PeriodicClock,
  helloIntervalMs: number,
  serving: () => boolean,
  onChange: (status: ServingStatus) => void,
): () => void {
  let reported: ServingStatus | undefined;
  let timer: Timer | undefined;
  const pollMs = helloIntervalMs / 4;
  const startMs = clock.now();
  let hasServed = false;
  const poll = () => {
    const status = serving() ? 'SERVING' : 'NOT_SERVING';
    if (status !== reported) onChange(status);
    reported = status;
    hasServed ||= status === 'SERVING';
    const delayMs = hasServed
      ? pollMs
      : Math.min(pollMs, firstPollMs + Math.floor((clock.now() - startMs) / 4));
    const dueMs = clock.now() + delayMs;
    timer = clock.timer(delayMs, (sleptMs = 0) => {
      // After a stall, the replica first has to read the messages that have arrived meanwhile.
      if (clock.now() - dueMs - sleptMs > pollMs && !serving()) timer = clock.timer(pollMs, poll);
      else poll();
    });
  };
  poll();
  return () => timer?.cancel();
}

/** Publishes the replica's status in the health services. Returns a function that stops the updates. */
export function publishHealth(
  replica: Pick<ServiceBackend, 'serving' | 'voting'>,
  intervalMs: number,
  healths: readonly Health[],
  logger: Logger,
): () => void {
  let hasServed = false;
  return watchHealth(
    replica.voting?.sleep ?? realClock,
    intervalMs,
    () => replica.serving,
    (status) => {
      for (const health of healths)
        for (const service of ['', keyValueService]) health.setStatus(service, status);
      // The end of an outage has the level of its start, so that a log never shows only the start.
      if (status === 'SERVING' && hasServed) logger.warn('serving', 'serving clients again');
      else if (status === 'SERVING') logger.info('serving', 'serving clients');
      else if (hasServed) logger.warn('not-serving', 'stopped serving clients');
      hasServed ||= status === 'SERVING';
    },
  );
}
