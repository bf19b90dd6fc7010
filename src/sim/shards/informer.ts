import { revisionOf } from '../../check/versioned/history.js';
import { changeText, entryText, previousText } from '../../check/versioned/texts.js';
import { StoreViolation } from '../../check/versioned/violation.js';
import type { ReplicaConnection } from '../../client/endpoints/endpoint-selector.js';
import { ClerkError } from '../../client/errors.js';
import { RoundRobinSelector } from '../../client/endpoints/round-robin-selector.js';
import type { StoreClient } from '../../client/store/client.js';
import type { Change, Entry, Keys } from '../../client/store/requests.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Random } from '../../runtime/random.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import { logUniform } from '../faults/schedule.js';
import { newStoreClient } from '../store-client.js';
import { movingPrefix, unitPrefix, type ShardMonitor } from './monitor.js';

/** A list, and the watch that follows it. */
interface Round {
  readonly prefix: string;
  readonly limit: number;
  readonly revision: number;
  readonly entries: readonly Entry[];
  readonly received: Change[];
}

const keyOf = (change: Change): string => (change.kind === 'put' ? change.entry.key : change.key);

/** Lists and watches keys of several groups as Kubernetes does, and compares what it sees with the writes of all groups. */
export class Informer {
  readonly #rounds: Round[] = [];
  readonly #random: Random;
  #watching: Round | undefined;

  constructor(
    private readonly simulation: Simulation,
    private readonly process: SimulatedProcess,
    private readonly monitor: ShardMonitor,
    private readonly healed: CancelSignal,
  ) {
    this.#random = simulation.randomFor(process.name);
  }

  get isUpToDate(): boolean {
    const round = this.#watching;
    return (
      round !== undefined &&
      round.received.length >=
        this.#changes(round.prefix).filter((change) => revisionOf(change) > round.revision).length
    );
  }

  async run(connections: readonly ReplicaConnection[]): Promise<void> {
    const [{ clock }, random] = [this.process, this.#random];
    for (;;) {
      const first = random.below(connections.length);
      const selector = new RoundRobinSelector(
        [...connections.slice(first), ...connections.slice(0, first)],
        random,
      );
      try {
        await this.#listAndWatch(newStoreClient(selector, clock, random, new Cancellation()));
      } catch (error) {
        if (
          !(error instanceof ClerkError) ||
          (error.reason !== undefined && error.reason !== 'REVISION_COMPACTED')
        )
          this.simulation.reportViolation('clients receive valid errors', String(error));
      }
      this.#watching = undefined;
      await clock.sleep(random.between(0, 200));
    }
  }

  check(): StoreViolation | undefined {
    for (const { prefix, limit, revision, entries, received } of this.#rounds) {
      const changes = this.#changes(prefix);
      const earlier = changes.filter((change) => revisionOf(change) <= revision);
      const state = new Map(
        earlier.map((change) => [keyOf(change), change.kind === 'put' ? change.entry : undefined]),
      );
      const expected = [...state.keys()]
        .sort()
        .flatMap((key) => state.get(key) ?? [])
        .slice(0, limit || Infinity);
      const [listed, written] = [entries, expected].map((all) => all.map(entryText).join('; '));
      if (listed !== written)
        return new StoreViolation(
          'an answer fits the state at its revision',
          `the list at ${revision} has ${listed ?? ''}; expected: ${written ?? ''}`,
        );
      for (const [index, change] of received.entries()) {
        const due = changes[earlier.length + index];
        const mayLackPrevious =
          change.previous === undefined && revisionOf(change) <= this.monitor.compactRevision;
        if (
          due &&
          changeText(due) === changeText(change) &&
          (mayLackPrevious || previousText(due) === previousText(change))
        )
          continue;
        return new StoreViolation(
          'a watch receives every change once and in order',
          `the watch after ${revision} received ${changeText(change)}; expected: ${due ? changeText(due) : 'nothing'}`,
        );
      }
    }
    return undefined;
  }

  async #listAndWatch(store: StoreClient): Promise<void> {
    const [{ clock }, random] = [this.process, this.#random];
    const [prefix, limit] = [random.below(3) === 0 ? unitPrefix : movingPrefix, random.below(5)];
    if (random.below(2) === 0) await this.#read(store, prefix, prefix.slice(0, -1), 0);
    const round: Round = {
      prefix,
      limit,
      received: [],
      ...(await this.#read(store, prefix, { prefix }, limit)),
    };
    this.#rounds.push(round);
    // The keys can move before the watch begins.
    if (!this.healed.aborted && random.below(2) === 0) await clock.sleep(random.between(0, 1000));
    const ending = new AbortController();
    clock.timer(logUniform(random, 200, 4000), () => this.healed.aborted || ending.abort());
    const changes = await store.watch(
      { prefix },
      { fromRevision: round.revision + 1, signal: ending.signal },
    );
    this.#watching = round;
    for await (const change of changes) {
      round.received.push(change);
      this.simulation.counters.add('shards: changes watched');
    }
  }

  /** The revision must cover all earlier writes with the prefix, also if only the key above them is read (S18). */
  async #read(
    store: StoreClient,
    prefix: string,
    keys: Keys,
    limit: number,
  ): Promise<Pick<Round, 'revision' | 'entries'>> {
    const written = Math.max(0, ...this.#changes(prefix).slice(-1).map(revisionOf));
    const page = await store.query(
      { keys, limit, keysOnly: false, revision: undefined },
      { timeoutMs: 4000 },
    );
    if (page.revision < written)
      this.simulation.reportViolation(
        'the order of revisions respects real time',
        `a read has revision ${page.revision} after a write at ${written}`,
      );
    this.simulation.counters.add('shards: lists');
    return page;
  }

  #changes(prefix: string): Change[] {
    return this.monitor.movingChanges
      .filter((change) => keyOf(change).startsWith(prefix))
      .sort((one, other) => revisionOf(one) - revisionOf(other));
  }
}
