import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { atOnce } from '../../../src/runtime/time-slices.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { ReadAhead, ScanSteps } from '../../../src/state/mvcc/disk/backend.js';
import { putting, transaction } from '../../state/driven-state.js';
import { everything, PairedStates, textOf } from './paired-states.js';

/** A simulated file can be cold, and a scan then keeps its first reader. */
function warmReader({ store }: PairedStates) {
  return Object.defineProperty(store.backend.frozen(), 'isCold', { value: false });
}

describe('a scan that outlasts a commit', () => {
  it('frees the changes that were in memory at its start, and still reads its revision', async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 1);
    const write = (value: string, step: number) => {
      for (let index = 0; index < 1000; index += step) pair.run(transaction(putting(`key ${index}`, value)));
    };
    write('stored', 1);
    await pair.keeper.commit();
    write('recent', 3);
    pair.run(transaction({ kind: 'delete', range: { key: 'key 5', end: 'key 6' } }));
    const { revision, backend } = pair.store;
    const expected = Array.from(pair.store.range(everything), textOf);
    const recent = new WeakRef(pair.store.get('key 666')!);
    const steps = new ScanSteps(
      warmReader(pair),
      everything,
      revision,
      new ReadAhead(false),
      backend.laterReader(revision),
    );
    const seen: unknown[] = [];
    const readUntil = (count: number) => {
      while (seen.length < count) {
        const step = steps.next();
        if (step.done === true) return;
        if (step.value !== undefined) seen.push(textOf(step.value));
      }
    };

    readUntil(10);
    write('later', 2);
    pair.run(transaction({ kind: 'delete', range: { key: 'key 7', end: 'key 8' } }));
    pair.run({ kind: 'compact', revision: pair.store.revision });
    await pair.keeper.commit();
    readUntil(20);
    await new Promise(setImmediate);
    globalThis.gc!();
    expect(recent.deref()).to.equal(undefined);
    await pair.keeper.commit();
    expect(atOnce(steps.countKeys(everything))).to.equal(expected.length);
    readUntil(Infinity);
    expect(seen).to.deep.equal(expected);
  });

  it('survives a defragmentation after the holds of its start have expired', async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 1);
    const write = (value: string) => {
      for (let index = 0; index < 2000; index += 1) pair.run(transaction(putting(`key ${index}`, value)));
    };
    write('first');
    await pair.keeper.commit();
    const { revision, backend } = pair.store;
    const read = backend.runningRead();
    const later = backend.laterReader(revision);
    const steps = new ScanSteps(warmReader(pair), everything, revision, new ReadAhead(false), later);
    let count = 0;
    const advance = (stepCount: number) => {
      for (let step = 0; step < stepCount; step += 1) count += Number(steps.next().value !== undefined);
    };
    const scan = async () => {
      advance(10);
      write('second');
      pair.run({ kind: 'compact', revision: pair.store.revision });
      await pair.keeper.commit();
      for (let period = 0; period < 2; period += 1) {
        advance(400);
        backend.expireHolds();
      }
      advance(400);
      await pair.keeper.commit();
      pair.run(transaction(putting('other', '')));
      await pair.keeper.commit();
      await pair.keeper.defragment();
      advance(5000);
    };
    await read.through(scan());
    expect(count).to.equal(2000);
  });
});
