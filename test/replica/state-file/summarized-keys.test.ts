import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { rowsOf, TableBatch, TableDamage } from '../../../src/runtime/table.js';
import { atOnce } from '../../../src/runtime/time-slices.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { putSpan } from '../../../src/state/mvcc/disk/key-counts.js';
import { addressOf, after } from '../../../src/state/mvcc/disk/layout.js';
import { hashBytes } from '../../../src/state/mvcc/version.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { putting, transaction } from '../../state/driven-state.js';
import { everything, instantClock, PairedStates } from './paired-states.js';

const newDisk = (seed = 1) => new SimulatedDisk(seededRandom(seed));
const keyOf = (number: number) => `key ${100_000 + number}`;
const rowsIn = (pair: PairedStates, section: string) => [
  ...rowsOf(pair.store.backend.reader.stored!, section, after(section)),
];
const countOf = (pair: PairedStates, range = everything, revision = pair.store.revision) =>
  atOnce(pair.store.backend.frozen().countKeys(range, revision));

function putKeys(pair: PairedStates, from: number, to: number, value = 'value') {
  pair.run(transaction(...Array.from({ length: to - from }, (_, at) => putting(keyOf(from + at), value))));
}

async function filled(keyCount: number, pair = new PairedStates(newDisk(), 100_000)) {
  pair.run({ kind: 'compact', revision: 1 });
  putKeys(pair, 0, keyCount);
  await pair.keeper.commit();
  return pair;
}

/** Returns the rows that some work reads, by section. */
async function rowsReadBy(pair: PairedStates, work: () => unknown) {
  const { table } = pair.store.backend.reader.stored!;
  const [get, scan] = [table.get.bind(table), table.scan.bind(table)];
  const rows: Record<string, number> = {};
  const count = (key: string) => (rows[key[0]!] = (rows[key[0]!] ?? 0) + 1);
  table.get = (key) => {
    count(key);
    return get(key);
  };
  table.scan = (from, to, limit, visit) =>
    scan(from, to, limit, (key, row) => {
      count(key);
      visit(key, row);
    });
  await work();
  Object.assign(table, { get, scan });
  return rows;
}

describe('the index of a state file', () => {
  it('learns which keys are missing, and finds all others meanwhile', async () => {
    const pair = await filled(600);
    const missing = Array.from({ length: 1000 }, (_, at) => `${keyOf(at)} missing`);
    // The filter takes several commits to fill, and is then outgrown.
    let keyCount = 600;
    for (const added of [20, 20, 20, 100, 100, 7000, ...Array.from({ length: 30 }, () => 50)]) {
      putKeys(pair, keyCount, keyCount + added);
      keyCount += added;
      await pair.keeper.commit();
      const keys = Array.from({ length: keyCount }, (_, at) => keyOf(at));
      expect(keys.filter((key) => pair.store.get(key) === undefined)).to.deep.equal([]);
      for (const key of missing) pair.store.get(key);
    }
    const rows = await rowsReadBy(pair, () => missing.map((key) => pair.store.get(key)));
    expect(rows['k'] ?? 0).to.be.below(20);
  });

  it('serves sizes and deletions without a record', async () => {
    const pair = await filled(1000);
    const rows = await rowsReadBy(pair, async () => {
      const { keyCount, bytes } = await new ReadView(pair.state, instantClock).sizeOf(everything);
      expect([keyCount, bytes]).to.deep.equal([1000, pair.store.liveBytes]);
      pair.run(transaction({ kind: 'delete', range: everything }));
    });
    expect(Object.keys(rows)).to.deep.equal(['k']);
    pair.expectSame();
  });

  it('is read only at the ends of a counted range, at any revision, also after it has grown and shrunk', async () => {
    const pair = await filled(2000);
    const range = { key: keyOf(333), end: keyOf(9444) };
    const steps = [
      () => putKeys(pair, 2000, 10_000),
      () => pair.run(transaction({ kind: 'delete', range: { key: keyOf(500), end: keyOf(8000) } })),
    ];
    for (const step of steps) {
      step();
      for (let commit = 0; commit < 2; commit += 1) {
        putKeys(pair, 20_000, 30_000);
        await pair.keeper.commit();
      }
      const { revision } = pair.store;
      for (const first of [400, 9000]) {
        pair.run(transaction({ kind: 'delete', range: { key: keyOf(first), end: keyOf(first + 10) } }));
        putKeys(pair, first, first + 3);
        if (first === 400) await pair.keeper.commit();
      }
      for (let at = revision; at <= pair.store.revision; at += 1) {
        const expected = [...pair.memory.versions.range(range, { revision: at })].length;
        const rows = await rowsReadBy(pair, () => expect(countOf(pair, range, at)).to.equal(expected));
        expect(rows['k']).to.be.below(400);
      }
    }
    await pair.expectNoLeak();
    expect(rowsIn(pair, 's').length).to.be.within(100, 400);
  });

  it('counts a moved version at the revision of its write', async () => {
    const pair = await filled(1000);
    const { store } = pair;
    const { revision } = store;
    store.carry(hashBytes(`${keyOf(500)} moved`), hashBytes(''), {
      createRevision: 2,
      modRevision: 2,
      version: 1,
    });
    store.commit();
    expect(countOf(pair, everything, revision)).to.equal(1001);
  });

  it('is damaged if its counts do not add up', async () => {
    const pair = await filled(1000);
    const { table, counts } = pair.store.backend.reader.stored!;
    const batch = new TableBatch();
    putSpan(batch, { ...counts!.spans[3]!, keyCount: 0 });
    await table.commit(batch);
    expect(await pair.restart(), 'the loaded slot').to.equal(-1);
  });

  it('is damaged if the record of a current key is missing', async () => {
    const pair = await filled(1000);
    const batch = new TableBatch();
    batch.delete(`r${addressOf(pair.store.revision, 7)}`);
    await pair.store.backend.table!.commit(batch);
    expect(() => pair.store.get(keyOf(7))!.value).to.throw(TableDamage);
  });
});

describe('a long value in a state file', () => {
  it('fills whole pages if its record has room for the remainder', async () => {
    const pair = new PairedStates(newDisk());
    const sizes = [1536, 1537, 4067, 4068, 4069, 4096, 5604, 5605, 65_536];
    const valueOf = (bytes: number) =>
      Array.from({ length: bytes }, (_, at) => at)
        .join('\xff')
        .slice(-bytes);
    for (const bytes of sizes) pair.run(transaction(putting(keyOf(bytes), valueOf(bytes))));
    await pair.keeper.commit();
    const rowBytes = rowsIn(pair, 'v').map(([, row]) => row.length);
    expect(rowBytes.sort((one, other) => one - other)).to.deep.equal([
      1537, 4067, 4068, 4068, 4068, 4068, 5605, 65_508,
    ]);
    for (const bytes of sizes) {
      const [version, copy] = [pair.store.get(keyOf(bytes))!, Buffer.alloc(bytes + 2, '-')];
      version.copyValue!(copy, 1);
      expect([version.value, copy.toString('latin1')]).to.deep.equal([valueOf(bytes), `-${valueOf(bytes)}-`]);
    }
  });
});

describe('a state file of state version 11', () => {
  const isOldForm = (pair: PairedStates) =>
    rowsIn(pair, 's').length === 0 &&
    rowsIn(pair, 'k').every(([, row]) => row.length === 13) &&
    rowsIn(pair, 'v').every(([, row]) => row.length === 4096);

  it('keeps its form until the version is raised', async () => {
    const pair = await filled(600, new PairedStates(newDisk(), 100_000, 11));
    for (const step of [() => pair.keeper.commit(), () => pair.transfer(), () => pair.keeper.defragment()]) {
      putKeys(pair, 5, 8, 'x'.repeat(4096));
      await step();
      expect([isOldForm(pair), pair.keeper.needsUpkeep]).to.deep.equal([true, false]);
    }
    expect(countOf(pair)).to.equal(600);
  });

  it('is converted between writes, and after a crash at any operation', async () => {
    let crashes = 0;
    for (let isComplete = false; !isComplete; crashes += 1) {
      const disk = newDisk(crashes);
      const pair = await filled(60, new PairedStates(disk, 12_000, 11));
      pair.apply({ kind: 'raise-version', stateVersion: 12 });
      let [operations, commits] = [0, 0];
      let next: SimulatedDisk | undefined;
      disk.beforeOperation = () => {
        if (operations++ === crashes) next = disk.crash();
      };
      const convert = async () => {
        for (; pair.keeper.needsUpkeep && commits < 200; commits += 1) {
          putKeys(pair, 2 * commits, 2 * commits + 1, 'x'.repeat(4096));
          pair.run(transaction({ kind: 'delete', range: { key: keyOf(59 - commits), end: undefined } }));
          await pair.keeper.commit();
          expect(countOf(pair)).to.equal(pair.store.keyCount);
        }
      };
      await convert().catch((error: unknown) => expect(String(error)).to.include('without power'));
      isComplete = next === undefined;
      expect(await pair.restart(next ?? disk.crash())).to.be.above(0);
      await convert();
      pair.expectSame();
      await pair.expectNoLeak();
    }
    expect(crashes).to.be.above(10);
  });
});
