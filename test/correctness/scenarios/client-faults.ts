import type { InjectFault } from '../../../src/grpc-server/call.js';
import type { Random } from '../../../src/runtime/random.js';
import type { FaultTally } from './fault-tally.js';
import { ownStream } from './random-choices.js';

/** Upper bound of the random delay of a call to an unreliable server. */
const delayBoundMs = 27;
/** One in ten requests to an unreliable server is lost, and one in ten replies. */
const lossOneIn = 10;

/**
 * Counts client calls at one server, and delays or drops them while the server is unreliable. The rates are those of the
 * unreliable network in the MIT labs. Calls between servers are not affected. A clerk that awaits each answer opens a stream for
 * each operation, so a fault hits a single operation.
 */
export class ClientFaults {
  unreliable = false;
  readonly #random: Random;
  #callCount = 0;

  constructor(
    random: Random,
    private readonly tally: FaultTally,
  ) {
    this.#random = ownStream(random);
  }

  /** Number of calls so far, including lost ones. */
  get callCount(): number {
    return this.#callCount;
  }

  readonly injectFault: InjectFault = (path) => {
    if (!path.startsWith('/synod.kv.')) return undefined;
    this.#callCount += 1;
    if (!this.unreliable) return undefined;
    const delayMs = this.#random.below(delayBoundMs);
    const isRequestLost = this.#isLost();
    const isReplyLost = this.#isLost();
    if (isRequestLost || isReplyLost) this.tally.hit('loss');
    if (isRequestLost) return { delayMs, lost: 'request' };
    return isReplyLost ? { delayMs, lost: 'reply' } : { delayMs };
  };

  #isLost(): boolean {
    return this.#random.below(lossOneIn) === 0;
  }
}
