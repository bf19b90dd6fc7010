import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { memoryBytesOf } from '../../../src/state/mvcc/chunk.js';
import { keeping, putting, transaction } from '../../state/driven-state.js';
import { everything, PairedStates } from './paired-states.js';

const memoryBytes = 100_000;
const keys = Array.from({ length: 100 }, (_, index) => `key/${index}`);

async function withStoredValues(tombstonesLimitBytes?: number) {
  const pair = new PairedStates(
    new SimulatedDisk(seededRandom(1)),
    memoryBytes,
    undefined,
    tombstonesLimitBytes,
  );
  pair.run(transaction(...keys.map((key) => putting(key, key.padEnd(10_001, '.')))));
  await pair.keeper.commit();
  return pair;
}

/** Returns the sizes of the following commits. The one at the given position fails. */
function recordCommits({ files }: PairedStates, failing = Infinity) {
  const { table } = files.current!;
  const commit = table.commit.bind(table);
  const sizes: number[] = [];
  table.commit = (batch) =>
    sizes.push(batch.bytes) === failing ? Promise.reject(new Error('crash')) : commit(batch);
  return sizes;
}

describe('a short command that changes more than a commit holds', () => {
  it('leaves the values that it keeps in the file, and commits them in parts', async () => {
    const pair = await withStoredValues();
    for (let count = 0; count < 2; count += 1) pair.run(transaction(...keys.map((key) => keeping(key))));
    const changes = [...pair.store.range(everything)];
    expect(Math.max(...changes.map(memoryBytesOf))).to.be.below(200);
    pair.expectSame();
    const sizes = recordCommits(pair);
    await pair.expectNoLeak();
    expect(Math.max(...sizes)).to.be.below(1.5 * memoryBytes);
    expect(changes.map(({ value }) => value)).to.deep.equal(
      changes.map(({ key }) => key.padEnd(10_001, '.')),
    );
    await pair.restart();
    pair.expectSame();
  });

  it('leaves no value behind if the replica crashes between the parts, and the keys are then compacted', async () => {
    const pair = await withStoredValues();
    pair.run(transaction(...keys.map((key) => keeping(key))));
    recordCommits(pair, 5);
    expect(await pair.keeper.commit().catch(String)).to.equal('Error: crash');
    await pair.restart();
    pair.expectSame();
    for (let count = 0; count < 3; count += 1) pair.run(transaction(...keys.map((key) => putting(key))));
    await pair.expectNoLeak();
  });

  it('defers the end of a lease whose keys lie far apart', async () => {
    const pair = await withStoredValues(10_000);
    pair.run({ kind: 'grant-lease', id: '1', ttlSeconds: 5 });
    for (const key of keys)
      pair.run(
        transaction(
          putting(`${key}/`, '', '1'),
          ...keys.slice(0, 9).map((other) => putting(`${key}/${other}`)),
        ),
      );
    await pair.keeper.commit();
    expect(pair.run({ kind: 'revoke-lease', id: '1' })).to.nested.include({ 'outcome.changes': 100 });
    expect(pair.store.backend.unstored?.bytes).to.equal(0);
    pair.expectSame();
    await pair.expectNoLeak();
  });

  it('defers the deletion of a few long keys, and writes their tombstones in parts', async () => {
    const pair = await withStoredValues();
    for (const key of keys) pair.run(transaction(putting(key.padEnd(45_000))));
    await pair.keeper.commit();
    pair.run(transaction({ kind: 'delete', range: { key: 'key/', end: 'key0' } }));
    expect(pair.store.backend.unstored?.bytes).to.equal(0);
    const sizes = recordCommits(pair);
    await pair.keeper.commit();
    expect(Math.max(...sizes)).to.be.below(2 * memoryBytes);
    pair.expectSame();
  });
});
