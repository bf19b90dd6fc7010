import {
  HealthCheckResponse_ServingStatus as StatusMessage,
  HealthService as definition,
  type HealthCheckRequest,
  type HealthCheckResponse,
} from '../../../gen/grpc/health/v1/health.js';
import { realClock } from '../../nodejs/clock.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { CallError } from '../../rpc/call-error.js';
import { serveReplyStream, serveUnary, type CallContext } from '../../rpc/handlers.js';
import type { Server } from '../../rpc/server.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import { keyValueService } from './kv.js';

export type ServingStatus = 'SERVING' | 'NOT_SERVING';

/** The health of the services of one server, served as `grpc.health.v1.Health`. The name "" stands for the whole server. */
export class Health {
  readonly #statuses = new Map<string, HealthCheckResponse>();
  /** Wakes the Watch calls after a change. */
  readonly #waiting = new Set<() => void>();

  constructor(server: Server) {
    serveUnary(server, definition.check, (request) => Promise.resolve(this.#check(request)));
    serveUnary(server, definition.list, () => Promise.resolve({ statuses: this.#statuses }));
    serveReplyStream(server, definition.watch, (request, context) => this.#watch(request, context));
  }

  setStatus(service: string, status: ServingStatus): void {
    this.#statuses.set(service, { status: StatusMessage[status] });
    for (const wake of this.#waiting) wake();
  }

  /** @throws CallError if the service is unknown */
  #check({ service }: HealthCheckRequest): HealthCheckResponse {
    const current = this.#statuses.get(service);
    if (current !== undefined) return current;
    throw new CallError({ code: 'NOT_FOUND', reason: 'UNKNOWN', message: `unknown service "${service}"` });
  }

  /** Sends the current status and every later one. A slow client can miss a status that was soon replaced. */
  async *#watch(
    { service }: HealthCheckRequest,
    { signal }: CallContext,
  ): AsyncIterable<HealthCheckResponse> {
    let sent: StatusMessage | undefined;
    while (!signal.aborted) {
      const { status } = this.#statuses.get(service) ?? { status: StatusMessage.SERVICE_UNKNOWN };
      if (status === sent) await this.#change(signal);
      else yield { status };
      sent = status;
    }
  }

  /** Resolves when a status was set or `signal` aborts. */
  #change(signal: CancelSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        this.#waiting.delete(wake);
        signal.removeEventListener('abort', wake);
        resolve();
      };
      this.#waiting.add(wake);
      signal.addEventListener('abort', wake);
    });
  }
}

/**
 * Polls whether a replica serves and reports the first status and every change. It polls four times per Hello interval,
 * so that the loss of the majority is reported soon after the second missed Hello. Returns a function that stops it.
 */
export function watchHealth(
  clock: Clock,
  helloIntervalMs: number,
  serving: () => boolean,
  onChange: (status: ServingStatus) => void,
): () => void {
  let reported: ServingStatus | undefined;
  let timer: Timer | undefined;
  const poll = () => {
    const status = serving() ? 'SERVING' : 'NOT_SERVING';
    if (status !== reported) onChange(status);
    reported = status;
    timer = clock.timer(helloIntervalMs / 4, poll);
  };
  poll();
  return () => timer?.cancel();
}

/** Publishes the replica's status in the health services. Returns a function that stops the updates. */
export function publishHealth(
  replica: Pick<ServiceBackend, 'serving'>,
  intervalMs: number,
  healths: readonly Health[],
  logger: Logger,
): () => void {
  let hasServed = false;
  return watchHealth(
    realClock,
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
