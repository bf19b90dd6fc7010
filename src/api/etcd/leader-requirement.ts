import type { ServiceBackend } from '../../replica/service-backend.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { Method, MethodContext } from '../method.js';
import { noLeader } from './errors.js';

/** Open streams tolerate this long without a leader, as in etcd, because a client such as Kubernetes then lists all keys again. */
const toleratedMs = 3000;
const minimumToleratedTimeouts = 3;

/** Whether the client would rather use another replica than one without a leader. */
export const requiresLeader = ({ metadata }: MethodContext): boolean => metadata.get('hasleader') === 'true';

type Responses = Extract<Method, { readonly kind: 'response-stream' }>['handle'];

/** Fails the calls with the metadata `hasleader` while there is no leader: new ones at once, and open streams after some time. */
export class LeaderRequirement {
  readonly #streams = new Set<() => void>();
  readonly #toleratedTimeouts: number;
  /** The number of consecutive checks that found no leader. */
  #timeouts = 0;
  #timer: Timer | undefined;

  constructor(
    private readonly backend: Pick<ServiceBackend, 'hasLeader' | 'electionTimeoutMs'>,
    private readonly clock: Clock,
    toleratedTimeouts?: number,
  ) {
    this.#toleratedTimeouts =
      toleratedTimeouts ??
      Math.max(minimumToleratedTimeouts, Math.ceil(toleratedMs / backend.electionTimeoutMs));
  }

  /** Returns the same method with this check. */
  apply(method: Method): Method {
    switch (method.kind) {
      case 'unary':
        return {
          ...method,
          handle: (request, context) =>
            requiresLeader(context) && !this.backend.hasLeader
              ? Promise.reject(noLeader())
              : method.handle(request, context),
        };
      case 'response-stream':
        return {
          ...method,
          handle: (request, context) =>
            requiresLeader(context)
              ? this.#whileLed(method.handle, request, context)
              : method.handle(request, context),
        };
      case 'duplex':
        return {
          ...method,
          open: (send, context) => {
            if (requiresLeader(context)) this.#follow(context.signal, () => context.end(noLeader()));
            return method.open(send, context);
          },
        };
    }
  }

  async *#whileLed(handle: Responses, request: Buffer, context: MethodContext): AsyncGenerator<Uint8Array> {
    const [ended, lost] = [new Cancellation(), new Cancellation()];
    context.signal.addEventListener('abort', () => ended.abort());
    lost.addEventListener('abort', () => ended.abort());
    this.#follow(ended, () => lost.abort());
    try {
      yield* handle(request, { ...context, signal: ended });
    } catch (error) {
      if (!lost.aborted) throw error;
    } finally {
      ended.abort();
    }
    if (lost.aborted) throw noLeader();
  }

  /**
   * Calls `onLost` if there is no leader for long before `signal` aborts.
   * @throws CallError if there is no leader now, and no other stream waits for one
   */
  #follow(signal: CancelSignal, onLost: () => void): void {
    // The streams of a failed leader arrive during the election, and get the time that the open ones have left.
    if (this.backend.hasLeader) this.#timeouts = 0;
    else if (this.#streams.size === 0 || this.#timeouts > this.#toleratedTimeouts) throw noLeader();
    this.#streams.add(onLost);
    signal.addEventListener('abort', () => this.#streams.delete(onLost));
    this.#timer ??= this.#startTimer();
  }

  #startTimer(): Timer {
    return this.clock.timer(this.backend.electionTimeoutMs, () => {
      this.#timeouts = this.backend.hasLeader ? 0 : this.#timeouts + 1;
      // The leader can have been lost just before the first of these checks.
      if (this.#timeouts > this.#toleratedTimeouts) for (const onLost of this.#streams) onLost();
      this.#timer = this.#streams.size === 0 ? undefined : this.#startTimer();
    });
  }
}
