import { realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import { checkClientTls } from '../rpc/client-channel.js';
import { Cancellation } from '../runtime/cancellation.js';
import { checkClerkOptions, type ClerkOptions } from './clerk-options.js';
import { selectorFor } from './endpoints/connection-service.js';
import type { EndpointSelector, GroupAddresses } from './endpoints/endpoint-selector.js';
import { defaultSessionParameters } from '../state/limits.js';
import { BaseClerk } from './base-clerk.js';
import { Namespace } from './namespace.js';
import type { RetryLoop } from './calls/retry-loop.js';
import { StoreClient } from './store/client.js';

export type { ClerkOptions, ClerkTarget } from './clerk-options.js';

/**
 * A client of the key/value store that fails over between replicas. Connects on the first call.
 * @throws RangeError if an option is invalid, a file in `tls` is unusable, or unless the options contain either endpoints or a view service
 * @example
 * ```ts
 * const clerk = new Clerk({ endpoints: ['127.0.0.1:7101', '127.0.0.1:7102', '127.0.0.1:7103'] });
 * await clerk.put('greeting', 'hello');
 * console.log(await clerk.get('greeting'));
 * await clerk.close();
 * ```
 */
export class Clerk extends Namespace {
  readonly #base: BaseClerk;
  /** Aborts as soon as `close` is called. The retry loop stays open until the session is closed. */
  readonly #closing: Cancellation;

  constructor(options: ClerkOptions) {
    checkClerkOptions(options);
    if (options.tls !== undefined) checkClientTls(options.tls);
    const { attemptTimeoutMs = 1000, timeoutMs = 60_000 } = options;
    const closing = new Cancellation();
    const selector = selectorFor(options, attemptTimeoutMs, closing);
    const common = { selector, attemptTimeoutMs, timeoutMs, clock: realClock };
    const selectorOfGroup = (group?: GroupAddresses, isRelayed = false): EndpointSelector => {
      if (group !== undefined && !isRelayed)
        return selectorFor(
          { ...options, endpoints: group.clientAddresses },
          attemptTimeoutMs,
          closing,
          group.clusterId,
        );
      const detour = group ? { sessionGroup: group.clusterId } : { isIndirect: true };
      return selectorFor({ ...options, ...detour, sibling: selector }, attemptTimeoutMs, closing);
    };
    const base = new BaseClerk({
      ...common,
      selectorFor: selectorOfGroup,
      sequenceWindow: defaultSessionParameters.sequenceWindow,
    });
    super(
      base,
      new StoreClient({ ...common, retryLoop: base.retryLoop, sessions: base, random: realRandom, closing }),
    );
    this.#base = base;
    this.#closing = closing;
  }

  /** For subclasses. All calls of a clerk share this loop. */
  protected get retryLoop(): RetryLoop {
    return this.#base.retryLoop;
  }

  /** Ends the session, and all calls, watches and mirrors. Leases and locks are no longer renewed. Later calls fail. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#base.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
