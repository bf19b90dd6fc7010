import { expect } from 'chai';
import { Phase, Step, type Move, type MoveStep } from '../../../gen/synod/shard/v1/state.js';
import { keptVersions } from '../../../src/etcd-data/kept-versions.js';
import { mapCommand } from '../../../src/replica/shards/local-group.js';
import type { Random } from '../../../src/runtime/random.js';
import { atOnce, resultsOf, TimeSlices, type Sliced } from '../../../src/runtime/time-slices.js';
import { LogSyncs } from '../../../src/runtime/write-pace.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import type { KeyValueStateMachine } from '../../../src/state/machine.js';
import { shortValueBytes } from '../../../src/state/mvcc/chunk.js';
import { KeySet } from '../../../src/state/auth/key-set.js';
import { LeaseCoverage } from '../../../src/state/auth/lease-coverage.js';
import { oneKey, type KeyRange } from '../../../src/state/mvcc/key-range.js';
import { leasedKeys } from '../../../src/state/mvcc/leased-keys.js';
import { anyLease } from '../../../src/state/mvcc/version.js';
import type { TransactionOperation } from '../../../src/state/mvcc/transaction.js';
import type { SessionOperation } from '../../../src/state/operation.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { holdingOf } from '../../../src/state/shards/holdings.js';
import { cursorAt } from '../../../src/state/shards/move-steps.js';
import { endless } from '../../../src/state/mvcc/spans.js';
import { encodeChunk } from '../../../src/state/snapshot/wire.js';
import type { Disk } from '../../../src/storage/disk.js';
import { keeping, putting, transaction } from '../../state/driven-state.js';
import { groupNamed } from '../../state/shards/two-groups.js';
import { bytesOf, everything, instantClock, PairedStates, textOf } from './paired-states.js';

/** The longest key that is indexed whole. */
const long = 'c'.repeat(1900);
const keys = [
  '\0',
  'a',
  'a\0',
  'b',
  long.slice(1),
  long,
  `${long}\0`,
  `${long}a`,
  `${long}\xff`,
  long + long,
  'd',
  'e',
  'f',
  '\xff',
];
const leases = ['1', '12', '-1'];
const permitted = new KeySet([{ key: 'a\0', end: 'f' }]);

/** Random commands between, and during, commits, restarts, transfers, defragmentations, moves and the conversion of an earlier file. */
export class RandomRun {
  readonly pair: PairedStates;
  readonly #compacts: boolean;
  readonly #hasMoves: boolean;
  #lastMove = 0;
  #checks: { store: object; running: Map<string, Sliced<string | undefined>> } | undefined;
  /** Replicas purge erased keys at different times, so only later revisions can be compared. */
  #erasedRevision = 0;

  constructor(
    disk: Disk,
    private readonly random: Random,
  ) {
    this.pair = new PairedStates(
      disk,
      this.#oneOf([100, 1000, 4000]),
      this.#oneOf([11, 13, 14, 15]),
      this.#oneOf([400, Infinity]),
    );
    this.pair.logSyncs = new LogSyncs(instantClock);
    this.#compacts = random.below(2) === 0;
    this.#hasMoves = random.below(2) === 0;
    const command = mapCommand({ $case: 'join', value: { groups: [groupNamed('two')] } }, groupNamed('one'));
    if (this.#hasMoves) this.pair.apply({ kind: 'shard', command });
  }

  async run(rounds: number) {
    const { pair } = this;
    for (let round = 0; round < rounds; round += 1) {
      if (this.random.below(rounds) < 2) pair.apply({ kind: 'raise-version', stateVersion: 15 });
      await this.write();
      await this.#oneOf([
        () => this.#during(pair.keeper.commit()),
        () => this.#during(pair.keeper.commit()),
        () => this.#during(pair.keeper.defragment()),
        () => this.#readLater(),
        () => pair.sweep(),
        () => pair.restart(),
        () => this.#crashInCommit(),
        () => pair.transfer(),
        () => this.#copyRows(),
      ])();
      this.#compareReads();
      pair.expectSame();
    }
    expect(await this.#longReads(pair.state)).to.deep.equal(await this.#longReads(pair.memory));
    pair.run(transaction(putting('large', 'x'.repeat(5000))));
    await pair.expectNoLeak();
    await pair.files.close();
  }

  async write() {
    for (let count = this.random.below(12); count > 0; count -= 1) {
      this.#checkLeases();
      if (this.#hasMoves && this.random.below(8) === 0) await this.#moveAwayAndBack();
      if (this.random.below(4) === 0)
        this.#oneOf([this.pair.store, this.pair.memory.versions]).backend.purge(Infinity);
      if (this.random.below(2) > 0) this.pair.run(this.#operation());
      else await this.pair.runInSlices(this.#operation(), () => this.#pause());
    }
  }

  /** Only the first transaction of the commit reaches the file, which can have values to which no row refers yet. */
  async #crashInCommit() {
    const table = this.pair.files.current?.table;
    if (table === undefined) return;
    const commit = table.commit.bind(table);
    let count = 0;
    table.commit = (batch) => (count++ === 0 ? commit(batch) : Promise.reject(new Error('crash')));
    await this.pair.keeper.commit().catch((error: unknown) => expect(String(error)).to.equal('Error: crash'));
    await this.pair.restart();
  }

  /** The range returns with other keys, and sometimes only at the second attempt. */
  async #moveAwayAndBack() {
    const [start, end] = this.#oneOf([
      ['', endless],
      ['a', 'c'],
      ['b', 'e'],
      ['c', endless],
    ] as const);
    const next = (source: number): Move => ({
      number: (this.#lastMove += 1),
      start,
      end,
      source,
      target: 3 - source,
    });
    const away = next(1);
    for (const step of [Step.BEGIN, Step.FREEZE, Step.RELEASE, Step.DROP]) await this.#step(away, step);
    for (let isBack = false; !isBack;) {
      const [back, { revision }] = [next(2), this.pair.store];
      const versions = keys
        .filter((key) => key >= start && key < end && this.random.below(3) === 0)
        .map((key) => ({ key: Buffer.from(key, 'latin1'), value: Buffer.alloc(this.#oneOf([1, 2000]), 'm') }))
        .map((moved) => ({ ...moved, createRevision: 1, modRevision: revision, version: 2 }));
      const requests = Buffer.from(encodeChunk({ kind: 'requests', requests: [] }));
      const piece = {
        versions,
        forgotten: [],
        requests,
        base: revision,
        isLast: true,
        hasLongHistory: false,
        leases: [],
      };
      await this.#step(back, Step.EXPECT);
      await this.#step(back, Step.IMPORT, { piece: { ...piece, next: { ...cursorAt(end), pieces: 1 } } });
      isBack = this.random.below(3) > 0;
      for (const step of isBack ? [Step.ACTIVATE] : [Step.DISCARD, Step.DISCARD])
        await this.#step(back, step);
      const { phase } = holdingOf(this.pair.state.administration.sharding!, back)!;
      expect(phase).to.equal(isBack ? Phase.SERVING : Phase.UNSPECIFIED);
    }
    this.#erasedRevision = this.pair.store.revision;
  }

  async #step(move: Move, step: Step, details?: Partial<MoveStep>) {
    const command = { kind: { $case: 'step', value: { move, step, piece: undefined, ...details } } } as const;
    await this.pair.applyInSlices(encodeCommand({ kind: 'shard', command }), () => this.#pause());
  }

  async #pause() {
    for (let turns = this.random.below(20); turns > 0; turns -= 1) await Promise.resolve();
    this.#compareReads();
    this.#checkLeases();
  }

  async #during(work: Promise<void>) {
    await this.#pause();
    await this.write();
    await work;
  }

  /** Commits begin and end between any two parts. */
  async #copyRows() {
    const commits: Promise<void>[] = [];
    await this.pair.copyRows(async () => {
      if (commits.length < 3 && this.random.below(3) === 0) {
        await this.write();
        commits.push(this.pair.keeper.commit());
      }
      for (let turns = this.random.below(30); turns > 0; turns -= 1) await Promise.resolve();
    });
    await Promise.all(commits);
  }

  async #readLater() {
    const [snapshot, expected] = [this.pair.state.snapshot(), bytesOf(this.pair.memory.snapshot())];
    const lease = leases[this.pair.store.revision % leases.length]!;
    const leased = new Set(this.pair.store.leases.keys(lease));
    const leasedLater = leasedKeys(this.pair.store, lease);
    for (let commit = 0; commit < 3; commit += 1) {
      await this.#during(this.pair.keeper.commit());
      this.pair.store.backend.expireHolds();
      snapshot.hold?.();
    }
    expect(bytesOf(snapshot)).to.equal(expected);
    expect(new Set(resultsOf(leasedLater))).to.deep.equal(leased);
  }

  /** Takes one step of each check, so that they last across writes, drafts and commits. */
  #checkLeases() {
    const { store } = this.pair;
    if (this.#checks?.store !== store) this.#checks = { store, running: new Map() };
    const { running } = this.#checks;
    for (const id of [...leases, anyLease]) {
      const check = running.get(id) ?? LeaseCoverage.of(store).keyOutside(id, permitted);
      running.set(id, check);
      const step = check.next();
      if (step.done !== true) continue;
      running.delete(id);
      const outside = [...store.leases.keys(id)].filter((key) => !permitted.covers(oneKey(key)));
      if (this.pair.state.isBetweenSlots)
        expect(step.value).to.be.oneOf(outside.length > 0 ? outside : [undefined]);
    }
  }

  #compareReads() {
    const [range, lease] = [this.#range(), this.#oneOf(leases)];
    const revision = Math.max(this.#revision(), this.#erasedRevision);
    this.pair.expectSame(({ versions }) => {
      const store = versions;
      return [
        [store.keyCount, store.liveBytes, store.historyBytes, store.historyQuotaBytes],
        [store.get(range.key), store.get(range.key, { revision }), ...store.range(range, { revision })].map(
          textOf,
        ),
        [...store.backend.reader.existingKeys(range, revision)].filter(Boolean),
        [range, everything].map((counted) => atOnce(store.backend.frozen().countKeys(counted, revision))),
        [...store.changes(revision)]
          .filter(({ change }) => !store.backend.reader.isErased(change))
          .map(({ change, before }) => [change.first, before?.first].join())
          .join(),
        [[...store.leases.keys(lease)].sort(), [...store.leases.allKeys()].sort()],
      ];
    });
  }

  async #longReads(state: KeyValueStateMachine) {
    const view = new ReadView(state, instantClock);
    const exported = [...(await keptVersions(state.versions.view(), new TimeSlices(instantClock)))()];
    const hash = await view.hash(Math.max(1, view.compactRevision));
    // No group is exported by itself.
    if (this.#hasMoves) return hash;
    return [hash, exported.map(({ modRevision }) => modRevision), exported.map(textOf).sort()];
  }

  #operation(): SessionOperation {
    const [choice, id] = [this.random.below(16), this.#oneOf(leases)];
    if (choice === 0 && this.#compacts) return { kind: 'compact', revision: this.#revision() };
    if (choice === 1) return { kind: 'revoke-lease', id };
    if (choice < 5) return { kind: 'grant-lease', id, ttlSeconds: 5 };
    return transaction(...Array.from({ length: 1 + this.random.below(3) }, () => this.#change()));
  }

  #change(): TransactionOperation {
    if (this.random.below(5) === 0) return { kind: 'delete', range: this.#range() };
    if (this.random.below(5) === 0) return keeping(this.#oneOf(keys), this.#oneOf([undefined, ...leases]));
    const value = this.random
      .hex(2)
      .padEnd(this.#oneOf([0, 0, 0, 0, 0, 9, shortValueBytes, shortValueBytes + 1, 4096]), '\xe9');
    return putting(this.#oneOf(keys), value, this.#oneOf([undefined, undefined, ...leases]));
  }

  #range(): KeyRange {
    return {
      key: this.#oneOf(keys),
      end: this.#oneOf([undefined, undefined, this.#oneOf(keys), this.#oneOf(keys), '\0']),
    };
  }

  #revision() {
    const { revision, compactRevision } = this.pair.memory.versions;
    return revision - this.random.below(revision - Math.max(1, compactRevision) + 1);
  }

  #oneOf<Item>(items: readonly Item[]): Item {
    return items[this.random.below(items.length)]!;
  }
}
