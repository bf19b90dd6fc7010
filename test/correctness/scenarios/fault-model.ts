import type { InjectFault } from '../../../src/grpc-server/call.js';
import { withFault } from '../../../src/grpc-server/fault.js';
import { seededRandom, type Random } from '../../../src/runtime/random.js';
import { FaultTally } from './fault-tally.js';
import { LinkFaults } from './link-faults.js';
import { isPeerMethod, onArrival, senderOf, type CutMode } from './peer-calls.js';
import { ReceiverFaults } from './receiver-faults.js';

/**
 * The network of the socket-based MIT labs: receivers drop requests and replies, and links can be cut. The real connections
 * stay open, so a healed link works at once. Servers are numbered from 0. Calls of peers and of clients are treated alike.
 */
export class FaultModel {
  readonly tally = new FaultTally();
  readonly #receivers: readonly ReceiverFaults[];
  readonly #links = new LinkFaults(this.tally);

  /** @param random seeds an independent random source for each receiver */
  constructor(
    readonly serverCount: number,
    random: Random,
  ) {
    this.#receivers = Array.from(
      { length: serverCount },
      () => new ReceiverFaults(seededRandom(random.below(2 ** 31)), this.tally),
    );
  }

  /** Number of RPCs that all receivers have accepted. */
  get rpcCount(): number {
    return this.#receivers.reduce((sum, { rpcCount }) => sum + rpcCount, 0);
  }

  /** The faults of the gRPC server of `server`. */
  injectFaultAt(server: number): InjectFault {
    const { injectFault } = this.#receiver(server);
    return (path) => ({
      wrap: (handler) => {
        // Only clients open streams, and partitions do not separate them from servers.
        if (handler.request === 'stream') return withFault(handler, injectFault(path) ?? {});
        return onArrival(handler, (request) => {
          const source = isPeerMethod(path) ? senderOf(request) : 'client';
          return this.#links.meet(source, server) ?? injectFault(path);
        });
      },
    });
  }

  setUnreliable(server: number, unreliable: boolean): void {
    this.#receiver(server).unreliable = unreliable;
    this.tally.set(
      'loss',
      this.#receivers.some((receiver) => receiver.unreliable),
    );
  }

  setAllUnreliable(unreliable: boolean): void {
    for (const receiver of this.#receivers) receiver.unreliable = unreliable;
    this.tally.set('loss', unreliable);
  }

  /** Makes servers discard all RPCs of the given methods. Without a method, ends the loss. */
  loseAt(servers: readonly number[], ...methods: readonly string[]): void {
    for (const server of servers) this.#receiver(server).lostMethods = new Set(methods);
    this.tally.set(
      'loss of a method',
      this.#receivers.some(({ lostMethods }) => lostMethods.size > 0),
    );
  }

  /** Connects only servers of the same group. A server without a group is isolated. */
  partition(...groups: readonly (readonly number[])[]): void {
    this.#links.partition(groups);
  }

  heal(): void {
    this.#links.heal();
  }

  setDeaf(server: number, deaf: boolean): void {
    this.#links.setDeaf(server, deaf);
  }

  /** Selects how calls over cut links and to deaf servers fail. Default: `fail-at-once`. */
  setCutMode(mode: CutMode): void {
    this.#links.mode = mode;
  }

  #receiver(server: number): ReceiverFaults {
    const receiver = this.#receivers[server];
    if (receiver === undefined) throw new RangeError(`there is no server ${server}`);
    return receiver;
  }
}
