import { OmnipaxosPeer } from '../../../src/engines/omnipaxos/peer.js';
import type { Exchange, OmnipaxosLink } from '../../../src/engines/omnipaxos/service.js';
import { compareBallots, formatBallot } from '../../../src/replicated-log/ballot.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { memoryJournal } from '../../../src/storage/journal.js';
import type { CutMode } from '../../correctness/scenarios/peer-calls.js';
import { FakeClock } from '../../support/fake-clock.js';
import { memoryDuplex, type Line } from '../../support/memory-duplex.js';
import { valueOf } from '../../support/paxos-values.js';
import { registryOf } from '../../support/registries.js';

export interface OmnipaxosPeersOptions {
  readonly serverCount: number;
  readonly electionTimeoutMs: number;
  readonly cuts: CutMode;
  readonly seed: number;
}

const delayMs = 1;
const linkName = (one: number, other: number): string => `${Math.min(one, other)}-${Math.max(one, other)}`;

/**
 * Peers of the OmniPaxos library on a fake clock, numbered from 0. Unlike the clusters of the simulator, they take any election
 * timeout, and their links are cut as in the lab scenarios.
 */
export class OmnipaxosPeers {
  readonly clock = new FakeClock();
  readonly servers: readonly number[];
  readonly #peers: readonly OmnipaxosPeer[];
  readonly #cuts = new Set<string>();
  readonly #lines = new Map<string, Line>();
  #messageCount = 0;

  constructor(private readonly options: OmnipaxosPeersOptions) {
    const { serverCount, electionTimeoutMs, seed } = options;
    const random = seededRandom(seed);
    this.servers = Array.from({ length: serverCount }, (_, server) => server);
    this.#peers = this.servers.map(
      (server) =>
        new OmnipaxosPeer({
          registry: registryOf(server + 1, serverCount, this.clock),
          links: new Map(
            this.others(server).map((other) => [replicaId(other + 1), this.#link(server, other)]),
          ),
          journal: memoryJournal(),
          clock: this.clock,
          random,
          electionTimeoutMs,
        }),
    );
    for (const peer of this.#peers) peer.start();
  }

  /** Half the number of messages, as for request and reply. */
  get rpcCount(): number {
    return Math.ceil(this.#messageCount / 2);
  }

  /** The servers that consider themselves the leader. */
  get leaders(): number[] {
    return this.servers.filter((server) => this.peer(server).leadership.kind === 'leading');
  }

  /** The highest ballot that any server has promised. */
  get highestPromise(): string {
    const promises = this.#peers.map(({ core }) => core.log.promised);
    return formatBallot(promises.reduce((left, right) => (compareBallots(left, right) > 0 ? left : right)));
  }

  peer(server: number): OmnipaxosPeer {
    return this.#peers[server]!;
  }

  others(...servers: readonly number[]): number[] {
    return this.servers.filter((server) => !servers.includes(server));
  }

  cut(left: readonly number[], right: readonly number[]): void {
    for (const name of left.flatMap((one) => right.map((other) => linkName(one, other)))) {
      this.#cuts.add(name);
      if (this.options.cuts === 'fail-at-once') this.#lines.get(name)?.break();
    }
  }

  heal(): void {
    this.#cuts.clear();
  }

  /** Proposes a value at a leader. Returns a condition that holds once these servers have its decision. */
  propose(leader: number, servers: readonly number[]): () => boolean {
    const outcome = this.peer(leader).proposal(valueOf('value'));
    if (outcome.kind !== 'proposed') throw new Error(`server ${leader} does not lead`);
    return () => servers.every((server) => this.peer(server).decidedEnd > outcome.slot);
  }

  /** Waits until all servers follow one leader, and returns it. */
  async settle(timeouts: number): Promise<number> {
    const follows = ({ core }: OmnipaxosPeer) =>
      formatBallot(core.log.promised) === this.highestPromise &&
      ['leading', 'following'].includes(core.phase.kind);
    await this.within(timeouts, () => this.leaders.length === 1 && this.#peers.every(follows));
    return this.leaders[0]!;
  }

  /** @throws Error unless the condition holds within so many election timeouts */
  within(timeouts: number, condition: () => boolean): Promise<void> {
    return this.clock.runUntil(condition, timeouts * this.options.electionTimeoutMs);
  }

  async pass(timeouts: number): Promise<void> {
    let isOver = false;
    this.clock.timer(timeouts * this.options.electionTimeoutMs, () => (isOver = true));
    await this.within(timeouts, () => isOver);
  }

  #link(from: number, to: number): OmnipaxosLink {
    const name = linkName(from, to);
    return {
      exchange: memoryDuplex<Exchange>({
        accept: (stream) => this.peer(to).accept(stream),
        opened: (line) => this.#lines.set(name, line),
        carry: (_way, freight, arrive, line) => {
          if ('message' in freight) this.#messageCount += freight.message.body.length;
          const wasCut = this.#cuts.has(name);
          this.clock.timer(delayMs, () => {
            if (!wasCut && !this.#cuts.has(name)) arrive();
            else if (this.options.cuts === 'fail-at-once') line.break();
          });
        },
      }),
    };
  }
}
