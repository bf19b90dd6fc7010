import { expect } from 'chai';
import { seededRandom, type Random } from '../../../src/runtime/random.js';
import { ReadExpired } from '../../../src/runtime/table.js';
import { atOnce } from '../../../src/runtime/time-slices.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import type { ImportAction } from '../../../src/state/import/steps.js';
import type { KeyValueStateMachine } from '../../../src/state/machine.js';
import type { ImportedChange } from '../../../src/state/mvcc/import.js';
import { totalsOf } from '../../../src/state/mvcc/view.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { bytesOf, everything, PairedStates, textOf } from './paired-states.js';

function step(pair: PairedStates, action: ImportAction) {
  const number = pair.memory.administration.importStep + 1;
  return pair.apply({ kind: 'import', run: 'run', number, action });
}

const send = (pair: PairedStates, changes: ImportedChange[], isComplete = false) =>
  step(pair, { kind: 'changes', changes, isComplete });

function begun(compactRevision: number, stateVersion?: number, memoryBytes = 1) {
  const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), memoryBytes, stateVersion);
  step(pair, { kind: 'begin', compactRevision });
  return pair;
}

const created = (key: string): ImportedChange => ({
  key,
  value: '',
  createRevision: 2,
  modRevision: 2,
  version: 1,
  lease: undefined,
});

/** The revisions 2 to 6, each of which changes some keys several times. */
function randomChanges(random: Random) {
  const present = new Map<string, ImportedChange>();
  return Array.from({ length: 70 }, (_, position): ImportedChange => {
    const modRevision = 2 + Math.floor(position / 14);
    const key = `key ${random.below(10)}`;
    const { version = 0, createRevision = modRevision } = present.get(key) ?? {};
    if (random.below(3) === 0 && present.delete(key))
      return { ...created(key), modRevision, createRevision: 0, version: 0 };
    const value = random.hex(2).padEnd(random.below(8) === 0 ? 2000 : 0);
    const lease = random.below(2) === 0 ? '7' : undefined;
    const change = { key, value, createRevision, modRevision, version: version + 1, lease };
    present.set(key, change);
    return change;
  });
}

function contentOf({ versions }: KeyValueStateMachine) {
  const store = versions;
  const eventsFrom = (revision: number, skipped: number) =>
    Array.from(store.changes(revision, skipped), ({ change, before }) => [change, before].map(textOf));
  return JSON.stringify([
    totalsOf(store),
    store.view().borders(),
    [...store.leases.keys('7')].sort(),
    atOnce(store.backend.frozen().countKeys(everything, store.revision)),
    eventsFrom(store.historyRevision, 0),
    eventsFrom(Math.max(store.revision, store.historyRevision), 5),
  ]);
}

function unlessExpired(read: () => string) {
  try {
    return read();
  } catch (error) {
    if (error instanceof ReadExpired) return undefined;
    throw error;
  }
}

describe('an import of revisions that are longer than a step', () => {
  it('holds back at most one step, and builds the same store as whole revisions do', async () => {
    for (const seed of seedsOfRun(12, 40)) {
      const random = seededRandom(seed);
      const changes = randomChanges(random);
      const compactRevision = [0, 2, 4, 6][seed % 4]!;
      const whole = begun(compactRevision, 14);
      send(whole, changes, true);
      const pair = begun(compactRevision, undefined, 1 + 1000 * random.below(3));
      while (changes.length > 0) {
        const choice = random.below(6);
        if (choice === 0) await pair.restart();
        if (choice === 1) await pair.copyRows();
        if (choice === 1) await pair.transfer();
        const snapshots = [pair.state.snapshot(), pair.memory.snapshot()];
        const expected = bytesOf(pair.memory.snapshot());
        const commit = choice > 2 ? pair.keeper.commit() : undefined;
        for (let turns = random.below(40); turns > 0; turns -= 1) await Promise.resolve();
        expect(send(pair, changes.splice(0, 1 + random.below(4)))).to.deep.equal({ kind: 'administered' });
        expect(pair.state.administration.pending.length).to.be.at.most(4);
        pair.expectSame(contentOf);
        await commit;
        pair.expectSame(contentOf);
        for (const snapshot of snapshots)
          expect(unlessExpired(() => bytesOf(snapshot))).to.be.oneOf([expected, undefined]);
      }
      send(pair, [], true);
      expect(contentOf(pair.state)).to.deep.equal(contentOf(whole.memory));
      await pair.expectNoLeak();
      pair.expectSame();
    }
  });

  it('moves to a state file if only its deleted keys exceed the memory', () => {
    const pair = begun(2, undefined, 100_000);
    for (const key of 'abcd') send(pair, [{ ...created(key.repeat(50_000)), createRevision: 0, version: 0 }]);
    expect(pair.keeper.isDue).to.equal(true);
  });

  it('holds back the whole revision before state version 15', () => {
    const pair = begun(0, 14);
    for (const key of 'abc') send(pair, [created(key)]);
    expect(pair.store.revision).to.equal(1);
    expect(pair.state.administration.pending).to.have.lengthOf(3);
  });

  it('cannot finish within a revision, or continue one after a rejected step has changed it', () => {
    const pair = begun(0);
    for (const key of 'abc') send(pair, [created(key)]);
    expect(step(pair, { kind: 'finish', auth: pair.state.administration.auth })).to.include({
      problem: 'the last revision is incomplete',
    });
    const deletion = { ...created('c'), createRevision: 0, version: 0 };
    expect(send(pair, [deletion, created('a')], true)).to.have.property('problem');
    expect(send(pair, [], true)).to.include({ problem: 'a rejected step has changed revision 2' });
  });
});
