import type { CallFault, InjectFault } from '../../../src/grpc-server/call.js';
import type { Random } from '../../../src/runtime/random.js';
import { FaultTally } from './fault-tally.js';

/** Probability that an RPC is dropped before its execution. */
const discardChance = 0.1;
/** Probability that the reply of an executed RPC is dropped. */
const suppressChance = 0.2;

/** Draws the part of an RPC that an unreliable receiver loses; undefined for none. */
export function drawLoss(random: Random): CallFault['lost'] {
  if (random.between(0, 1) < discardChance) return 'request';
  return random.between(0, 1) < suppressChance ? 'reply' : undefined;
}

/** Drops requests and replies at one receiver while the receiver is unreliable. Does not delay or reorder RPCs. */
export class ReceiverFaults {
  unreliable = false;
  /** Methods whose RPCs are all discarded, by their names in the service definition, such as `Accept`. */
  lostMethods: ReadonlySet<string> = new Set();
  #rpcCount = 0;

  constructor(
    private readonly random: Random,
    private readonly tally = new FaultTally(),
  ) {}

  /** Number of executed RPCs, including those whose reply was dropped. */
  get rpcCount(): number {
    return this.#rpcCount;
  }

  readonly injectFault: InjectFault = (path) => {
    // Services of gRPC itself, such as health, are not affected.
    if (path.startsWith('/grpc.')) return undefined;
    const lost = this.#lossOf(path);
    if (lost !== 'request') this.#rpcCount += 1;
    return lost && { lost };
  };

  #lossOf(path: string): CallFault['lost'] {
    if (this.lostMethods.has(path.slice(path.lastIndexOf('/') + 1))) {
      this.tally.hit('loss of a method');
      return 'request';
    }
    const lost = this.unreliable ? drawLoss(this.random) : undefined;
    if (lost !== undefined) this.tally.hit('loss');
    return lost;
  }
}
