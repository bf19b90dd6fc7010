import { expect } from 'chai';
import { keptVersions } from '../../../src/etcd-data/kept-versions.js';
import type { Random } from '../../../src/runtime/random.js';
import { atOnce, TimeSlices } from '../../../src/runtime/time-slices.js';
import type { KeyValueStateMachine } from '../../../src/state/machine.js';
import { shortValueBytes } from '../../../src/state/mvcc/chunk.js';
import type { KeyRange } from '../../../src/state/mvcc/key-range.js';
import type { TransactionOperation } from '../../../src/state/mvcc/transaction.js';
import type { SessionOperation } from '../../../src/state/operation.js';
import { ReadView } from '../../../src/state/read-view.js';
import type { Disk } from '../../../src/storage/disk.js';
import { putting, transaction } from '../../state/driven-state.js';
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

/** Random commands between, and during, commits, restarts, transfers, defragmentations and the conversion of an earlier file. */
export class RandomRun {
  readonly pair: PairedStates;
  readonly #compacts: boolean;

  constructor(
    disk: Disk,
    private readonly random: Random,
  ) {
    this.pair = new PairedStates(disk, this.#oneOf([100, 1000, 4000]), this.#oneOf([11, 13, 13]));
    this.#compacts = random.below(2) === 0;
  }

  async run(rounds: number) {
    const { pair } = this;
    for (let round = 0; round < rounds; round += 1) {
      if (this.random.below(rounds) === 0) pair.apply({ kind: 'raise-version', stateVersion: 13 });
      await this.write();
      await this.#oneOf([
        () => this.#during(pair.keeper.commit()),
        () => this.#during(pair.keeper.commit()),
        () => this.#during(pair.keeper.defragment()),
        () => this.#readLater(),
        () => pair.sweep(),
        () => pair.restart(),
        () => pair.transfer(),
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
      if (this.random.below(2) > 0) this.pair.run(this.#operation());
      else await this.pair.runInSlices(this.#operation(), () => this.#pause());
    }
  }

  async #pause() {
    for (let turns = this.random.below(20); turns > 0; turns -= 1) await Promise.resolve();
    this.#compareReads();
  }

  async #during(work: Promise<void>) {
    await this.#pause();
    await this.write();
    await work;
  }

  async #readLater() {
    const [snapshot, expected] = [this.pair.state.snapshot(), bytesOf(this.pair.memory.snapshot())];
    for (let commit = 0; commit < 3; commit += 1) {
      await this.#during(this.pair.keeper.commit());
      this.pair.store.stored?.expireHolds();
      snapshot.hold?.();
    }
    expect(bytesOf(snapshot)).to.equal(expected);
  }

  #compareReads() {
    const [range, revision, lease] = [this.#range(), this.#revision(), this.#oneOf(leases)];
    this.pair.expectSame(({ versions }) => {
      const store = versions!;
      return [
        [store.keyCount, store.liveBytes, store.historyBytes, store.historyQuotaBytes],
        [store.get(range.key), store.get(range.key, { revision }), ...store.range(range, { revision })].map(
          textOf,
        ),
        [...store.reader.existingKeys(range, revision)].filter(Boolean),
        [range, everything].map((counted) => atOnce(store.frozen().countKeys(counted, revision))),
        Array.from(store.changes(revision), ({ change, before }) =>
          [change.first, before?.first].join(),
        ).join(),
        [[...store.leases.keys(lease)].sort(), [...store.leases.allKeys()].sort()],
      ];
    });
  }

  async #longReads(state: KeyValueStateMachine) {
    const view = new ReadView(state, instantClock);
    const exported = [...(await keptVersions(state.versions!.view(), new TimeSlices(instantClock)))()];
    return [
      await view.hash(Math.max(1, view.compactRevision)),
      exported.map(({ modRevision }) => modRevision),
      exported.map(textOf).sort(),
    ];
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
    const { revision, compactRevision } = this.pair.memory.versions!;
    return revision - this.random.below(revision - Math.max(1, compactRevision) + 1);
  }

  #oneOf<Item>(items: readonly Item[]): Item {
    return items[this.random.below(items.length)]!;
  }
}
