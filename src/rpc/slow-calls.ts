/**
 * A gRPC deadline cannot be extended. An attempt that may need long on its link therefore gets a late deadline, and is cancelled after its
 * timeout unless the link delays it. All other attempts have their timeout as the deadline.
 */
import { estimatedBytes } from '../runtime/bytes.js';
import { Cancellation } from '../runtime/cancellation.js';
import type { Call } from './call.js';
import { noResponseWithin, type CallError } from './call-error.js';
import { bulkBytes, type SlowLink } from './slow-link.js';

const slowestBytesPerMs = 32;

/**
 * The time that a repeated write gets for the links between the replicas, which cannot be observed from here. It grows quickly with the
 * timeout, which has doubled after each failed attempt, because each copy adds to the load of those links.
 */
const relayMs = (bytes: number, timeoutMs: number): number =>
  Math.min(bytes / slowestBytesPerMs, timeoutMs ** 2 / 1000);

/** A retry goes to another replica, but probably over the same link. */
let lastSlowLink: WeakRef<SlowLink> | undefined;

const isRange = (request: unknown): boolean =>
  request instanceof Object && 'rangeEnd' in request && estimatedBytes(request.rangeEnd) > 0;

export const waitingForLink =
  <Request, Reply>(call: Call<Request, Reply>, link: SlowLink): Call<Request, Reply> =>
  async (request, options) => {
    const { transferLimitMs = 0, mayHaveExecuted, signal } = options;
    if (transferLimitMs <= options.timeoutMs || signal?.aborted === true) return call(request, options);
    link.measure();
    const bytes = estimatedBytes(request);
    const isSlow = link.wasSlow || (mayHaveExecuted === true && lastSlowLink?.deref()?.wasSlow === true);
    if (bytes < bulkBytes && !isRange(request) && !isSlow) {
      // If the response turns out to be long, the next attempt knows that the link is slow.
      const watch = link.timer(options.timeoutMs, () => undefined);
      return call(request, options).finally(() => {
        watch.cancel();
        if (link.wasSlow) lastSlowLink = new WeakRef(link);
      });
    }
    const timeoutMs = options.timeoutMs + (mayHaveExecuted === true ? relayMs(bytes, options.timeoutMs) : 0);
    const attempt = new Cancellation();
    const cancel = (): void => attempt.abort();
    let expiry: CallError | undefined;
    const timer = link.timer(timeoutMs, () => {
      expiry = noResponseWithin(timeoutMs);
      cancel();
    });
    signal?.addEventListener('abort', cancel);
    try {
      return await call(request, { ...options, timeoutMs: transferLimitMs, signal: attempt });
    } catch (error) {
      throw expiry ?? error;
    } finally {
      timer.cancel();
      signal?.removeEventListener('abort', cancel);
    }
  };
