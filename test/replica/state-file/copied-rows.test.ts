import { expect } from 'chai';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { errorMessage } from '../../../src/runtime/errors.js';
import { seededRandom } from '../../../src/runtime/random.js';
import type { Row, TableBatch } from '../../../src/runtime/table.js';
import { atOnce } from '../../../src/runtime/time-slices.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { addressOf } from '../../../src/state/mvcc/disk/layout.js';
import { putting, transaction } from '../../state/driven-state.js';
import { isExhaustive, seed } from '../../support/run-settings.js';
import { everything, PairedStates, textOf } from './paired-states.js';
import { receive, rowsIn } from './received-rows.js';

const longKey = 'z'.repeat(1910);
const deletedKeys = Array.from({ length: 12 }, (_, at) => `d${10 + at}`);
const keys = ['a', 'b', 'c', 'e', longKey, ...deletedKeys];

/** A file with history, a long key, a long value, a lease, and a deferred deletion. */
async function filled(stateVersion?: number) {
  const disk = new SimulatedDisk(seededRandom(1));
  const pair = new PairedStates(disk, 1000, stateVersion, 400);
  pair.run({ kind: 'compact', revision: 1 });
  pair.run({ kind: 'grant-lease', id: '7', ttlSeconds: 5 });
  pair.run(transaction(...keys.map((key) => putting(key, 'first'))));
  await pair.keeper.commit();
  for (const value of ['second', 'third']) pair.run(transaction(putting('a', value)));
  pair.run(
    transaction(putting('b', 'long'.repeat(400), '7'), {
      kind: 'delete',
      range: { key: 'c', end: undefined },
    }),
  );
  await pair.keeper.commit();
  await pair.runInSlices(transaction({ kind: 'delete', range: { key: 'd', end: 'e' } }), () =>
    Promise.resolve(),
  );
  await pair.keeper.commit();
  return Object.assign(pair, { disk });
}

const outcomeOf = (work: Promise<unknown>) => work.then(() => 'installed', errorMessage);

function flipped(bytes: Buffer, offset: number, bit = 0) {
  const copy = Buffer.from(bytes);
  copy[offset]! ^= 1 << bit;
  return copy;
}

async function expectIntact(pair: PairedStates) {
  const expectSameReads = () => {
    pair.expectSame();
    for (let revision = pair.store.compactRevision; revision <= pair.store.revision; revision += 1)
      pair.expectSame(({ versions }) => [
        Array.from(versions.range(everything, { revision }), textOf),
        atOnce(versions.backend.frozen().countKeys({ key: 'b', end: 'f' }, revision)),
        [versions.liveBytes, versions.historyBytes, ...versions.leases.keys('7')],
      ]);
  };
  expectSameReads();
  await pair.sweep();
  pair.run(transaction(...keys.map((key) => putting(key, 'again'))));
  pair.run({ kind: 'compact', revision: pair.store.revision });
  await pair.expectNoLeak();
  await pair.restart();
  expectSameReads();
}

describe('the receiver of the rows of a state file', () => {
  it('installs rows of every kind', async () => {
    const pair = await filled();
    expect([...new Set(rowsIn(pair).map(([key]) => key[0]))].join('')).to.equal('cdeklprsv');
    await pair.copyRows();
    await expectIntact(pair);
  });

  const flips: [problem: string, prefix: string, offset: number, bit?: number][] = [
    ['a record has a wrong hash', 'v', 100],
    ['a record has a wrong link', `r${addressOf(4)}`, 64],
    ['its index does not match a record', 'ka', 13],
    ['a lease lacks a key', 'l', 0],
    ['a chunk has wrong counters', 'c', 46],
    ['its sizes are wrong', 'e', 78],
    ['a deletion has an invalid position', 'p', 23, 7],
  ];
  for (const [problem, prefix, offset, bit] of flips)
    it(`keeps its own state if ${problem}`, async () => {
      const pair = await filled();
      const names = pair.disk.fileNames();
      pair.files.damaged.add(() => expect.fail('the replica would stop'));
      const [key, value] = rowsIn(pair).find(([name]) => name.startsWith(prefix))!;
      expect(await outcomeOf(receive(pair, (batch) => batch.put(key, flipped(value, offset, bit))))).to.equal(
        problem,
      );
      expect(pair.disk.fileNames()).to.deep.equal(names);
    });

  it('rejects an intact record of another state', async () => {
    const pair = await filled();
    const other = await filled();
    pair.run(transaction(putting('f', 'one')));
    other.run(transaction(putting('f', 'two')));
    await Promise.all([pair.keeper.commit(), other.keeper.commit()]);
    const mixed = receive(pair, (batch) => {
      for (const [key, value] of rowsIn(other)) if (/^[kr]/.test(key)) batch.put(key, value);
    });
    expect(await outcomeOf(mixed)).to.equal('its records do not match the digest');
  });

  it('rejects a page that precedes all deletions', async () => {
    const pair = await filled();
    const [, page] = rowsIn(pair).findLast(([name]) => name.startsWith('p'))!;
    const stray = receive(pair, (batch) => batch.put(`p${addressOf(2, 1)}`, page));
    expect(await outcomeOf(stray)).to.equal('a page belongs to no deletion');
  });

  it('rejects a key that no table can store', async () => {
    const pair = await filled();
    for (const key of ['', 'k'.repeat(1979)])
      expect(await outcomeOf(receive(pair, (batch) => batch.put(key, '')))).to.equal('a row is malformed');
  });

  it(`rejects each lost row and flipped bit that would change a later result (seed ${seed})`, async () => {
    const random = seededRandom(seed);
    function* damagesOf([key, value]: Row): Generator<[string, (batch: TableBatch) => void]> {
      yield ['lost', (batch) => batch.delete(key)];
      const row = Buffer.concat([Buffer.from(key, 'latin1'), value]);
      const offsets = [...row.keys()].filter((offset) => offset < 130 || offset > row.length - 50);
      for (let flip = 0; flip < (isExhaustive ? 5 : 1); flip += 1) {
        const offset = offsets[random.below(offsets.length)]!;
        const bit = random.below(8);
        const damaged = flipped(row, offset, bit);
        const damage = (batch: TableBatch) => {
          batch.delete(key);
          batch.put(damaged.toString('latin1', 0, key.length), damaged.subarray(key.length));
        };
        yield [`bit ${bit} of byte ${offset}`, damage];
      }
    }
    const harmful: string[] = [];
    let pair = await filled();
    for (const row of rowsIn(pair))
      for (const [name, damage] of damagesOf(row)) {
        if ((await outcomeOf(receive(pair, damage))) !== 'installed') continue;
        await expectIntact(pair).catch((error: unknown) =>
          harmful.push(`${encodeURIComponent(row[0].slice(0, 13))}, ${name}: ${errorMessage(error)}`),
        );
        pair = await filled();
      }
    expect(harmful).to.deep.equal([]);
  });
});

describe('the sender of the rows of a state file', () => {
  async function commitPut(pair: PairedStates, valueBytes: number) {
    pair.run(transaction(putting('a', 'x'.repeat(valueBytes))));
    await pair.keeper.commit();
  }

  it('finishes although a commit follows each fourth part', async () => {
    const pair = await filled();
    let partCount = 0;
    await pair.copyRows(async () => {
      partCount += 1;
      if (partCount % 4 === 0) await commitPut(pair, 10);
    });
    expect(partCount).to.be.above(8);
    await expectIntact(pair);
  });

  it('commits while the receiver takes nothing, and gives up when its queue is full', async () => {
    const pair = await filled();
    const rows = await pair.keeper.copyToPeer(new Cancellation(), 20_000);
    for (let commit = 0; commit < 10; commit += 1) await commitPut(pair, 2000);
    expect(() => rows.nextPart()).to.throw('the commits outrun the receiver');
  });

  it('gives up if rows are appended as fast as they are sent', async () => {
    const pair = await filled();
    const rows = await pair.keeper.copyToPeer(new Cancellation(), 50_000);
    const chase = async () => {
      for (let commit = 0; commit < 100; commit += 1) {
        await commitPut(pair, 20_000);
        for (let part = 0; part < 8; part += 1) rows.nextPart();
      }
    };
    expect(await outcomeOf(chase())).to.equal('the state file grows faster than it is sent');
  });

  it('gives up after a failed commit, whose rows it may have read', async () => {
    const pair = await filled();
    const rows = await pair.keeper.copyToPeer(new Cancellation(), Infinity);
    pair.disk.capacityBytes = 0;
    const problem = await outcomeOf(commitPut(pair, 2000));
    expect(() => rows.nextPart()).to.throw(problem);
  });

  it('goes on across a defragmentation, but not after its state is replaced', async () => {
    const pair = await filled();
    let defragmented: Promise<void> | undefined;
    await pair.copyRows(() => (defragmented ??= pair.keeper.defragment()));
    expect(await outcomeOf(pair.copyRows(() => pair.transfer()))).to.include('replaced');
  });

  it('leaves a small store and a held state version to snapshots', async () => {
    const { keeper } = await filled();
    expect([1000, 1e6].map((bytes) => keeper.isWorthCopying(bytes))).to.deep.equal([true, false]);
    expect((await filled(14)).keeper.isWorthCopying(1000)).to.equal(false);
  });
});
