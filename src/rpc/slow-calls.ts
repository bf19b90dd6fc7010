/**
 * A gRPC deadline cannot be extended. An attempt that may need long on its link therefore gets a late deadline, and is cancelled after its
 * timeout unless the link delays it. All other attempts have their timeout as the deadline.
 */
import { estimatedBytes } from '../runtime/bytes.js';
import { Cancellation } from '../runtime/cancellation.js';
import type { Call } from './call.js';
import { CallError } from './call-error.js';
import { bulkBytes, type SlowLink } from './slow-link.js';

/** The links between the replicas cannot be observed from here. A repeated write allows for this rate, because each copy adds to their load. */
const slowestBytesPerMs = 32;

const isRange = (request: unknown): boolean =>
  request instanceof Object && 'rangeEnd' in request && estimatedBytes(request.rangeEnd) > 0;

export const waitingForLink =
  <Request, Reply>(call: Call<Request, Reply>, link: SlowLink): Call<Request, Reply> =>
  async (request, options) => {
    const { transferLimitMs = 0, mayHaveExecuted, signal } = options;
    if (transferLimitMs <= options.timeoutMs || signal?.aborted === true) return call(request, options);
    const bytes = estimatedBytes(request);
    if (bytes < bulkBytes && !isRange(request) && !link.wasSlow) {
      // If the response turns out to be long, the next attempt knows that the link is slow.
      const watch = link.timer(options.timeoutMs, () => undefined);
      return call(request, options).finally(() => watch.cancel());
    }
    const timeoutMs = options.timeoutMs + (mayHaveExecuted === true ? bytes / slowestBytesPerMs : 0);
    const attempt = new Cancellation();
    const cancel = (): void => attempt.abort();
    let expiry: CallError | undefined;
    const timer = link.timer(timeoutMs, () => {
      const message = `no response within ${Math.round(timeoutMs)} ms`;
      expiry = new CallError({ code: 'DEADLINE_EXCEEDED', reason: 'UNKNOWN', message });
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
