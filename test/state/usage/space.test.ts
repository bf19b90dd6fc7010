import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { allKeys } from '../../../src/state/mvcc/spans.js';
import { folderOf } from '../../../src/state/usage/prefixes.js';
import { addSpace, firstCursor, spaceSums, type SpaceCursor } from '../../../src/state/usage/space.js';
import { instantClock, PairedStates } from '../../replica/state-file/paired-states.js';
import { putting, transaction } from '../driven-state.js';

const heapBytes = (): number => {
  gc!();
  return process.memoryUsage().heapUsed;
};

describe('the space by prefix', () => {
  it('has one line for each kind of resource of Kubernetes by default', () => {
    const kinds = ['pods/', 'minions/', 'services/specs/', 'cert-manager.io/certificates/'].map(
      (kind) => `/registry/${kind}`,
    );
    for (const prefix of ['', '/', '/registry/'])
      expect(kinds.map((kind) => folderOf(`${kind}default/name`, { prefix, depth: 0 }))).to.deep.equal(kinds);
    expect(folderOf('/registry/pods/default/name', { prefix: kinds[0]!, depth: 0 })).to.equal(
      '/registry/pods/default/',
    );
  });

  it('counts no empty segment, and a short key for its folder', () => {
    const folders = ['/a//b/c/d', 'a/b', 'flat', `${'x'.repeat(999)}/1`].map((key) =>
      folderOf(key, { prefix: '', depth: 2 }),
    );
    expect(folders).to.deep.equal(['/a//b/', 'a/', '', 'x'.repeat(256)]);
  });

  it('finds the folder of the longest key of one repeated character', () => {
    for (const character of './x') {
      const key = `/registry/${character.repeat(1_500_000)}`;
      expect(folderOf(key, { prefix: '', depth: 0 })).to.equal('/registry/');
    }
  });

  it('does not retain the long keys from which it has cut the names', () => {
    const sums = spaceSums();
    const beforeBytes = heapBytes();
    for (let index = 0; index < 200; index += 1) {
      const key = `folder-of-tenant-${index}/`.padEnd(500_000);
      sums.add(folderOf(key, { prefix: '', depth: 1 }), { keys: 1, bytes: 1, historyBytes: 0 }, key);
    }
    expect(heapBytes() - beforeBytes).to.be.below(10_000_000);
    expect(sums.largest()).to.have.length(200);
  });

  it('counts keys only in the larger of very many folders', () => {
    const sums = spaceSums();
    const beforeBytes = heapBytes();
    for (let index = 0; index < 76_000; index += 1) {
      const folder = `${index >> 2}/`;
      const amounts = { keys: 1, bytes: index % 40_000 === 0 ? 9 : 1, historyBytes: 0 };
      sums.add(folder, amounts, `${folder}${index}`.padEnd(500));
    }
    expect(heapBytes() - beforeBytes).to.be.below(15_000_000);
    const leading = sums.largest(2).map(([folder]) => sums.leadingKey(folder)?.key.trim());
    expect(leading).to.deep.equal(['0/0', '10000/40000']);
  });

  it('keeps the largest of very many prefixes, and the total of all', () => {
    const sums = spaceSums();
    for (let index = 0; index < 50_000; index += 1)
      sums.add(`${index}`, { keys: 1, bytes: index === 7 ? 9 : 1, historyBytes: 0 });
    expect([sums.largest(1)[0]![0], sums.total.keys]).to.deep.equal(['7', 50_000]);
    expect(sums.largest(Infinity).length).to.be.at.most(20_000);
  });

  it('finds a key with most of its folder among the writes of others, and never overstates it', () => {
    const random = seededRandom(1);
    const sums = spaceSums();
    let hotBytes = 0;
    for (let index = 0; index < 20_000; index += 1) {
      const isHot = index > 3000 && random.between(0, 1) < 0.7;
      if (isHot) hotBytes += 10;
      sums.add('a/', { keys: 0, bytes: 0, historyBytes: 10 }, isHot ? 'a/hot' : `a/${index}`);
      sums.add('b/', { keys: 0, bytes: 0, historyBytes: 10 }, `b/${index % 2}`);
    }
    expect(sums.leadingKey('a/')?.key).to.equal('a/hot');
    expect(sums.leadingKey('a/')?.amounts.historyBytes).to.be.within(0.99 * hotBytes, hotBytes);
    expect(sums.leadingKey('b/')).to.equal(undefined);
  });

  it('is the same in many parts as in one, and reads no value of a state file', async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)));
    pair.run({ kind: 'compact', revision: 1 });
    for (let round = 0; round < 3; round += 1)
      for (let start = 0; start < 600; start += 3)
        pair.run(transaction(...[0, 1, 2].map((index) => putting(`${index}/${start}`, 'x'.repeat(2000)))));
    await pair.keeper.commit();
    pair.store.backend.reader.stored!.longRow = () => expect.fail('a value was read');
    let nowMs = 0;
    const measure = async (clock: typeof instantClock) => {
      const sums = spaceSums();
      let parts = 0;
      for (let cursor: SpaceCursor | undefined = firstCursor; cursor !== undefined; parts += 1)
        cursor = await addSpace(sums, pair.store, { prefix: '', depth: 1, spans: [allKeys] }, cursor, clock);
      return { parts, rows: sums.largest() };
    };
    const [whole, divided] = [
      await measure(instantClock),
      await measure({ ...instantClock, now: () => (nowMs += 1000) }),
    ];
    const bytes = pair.store.liveBytes / 3;
    expect(whole.rows).to.deep.equal(
      ['0/', '1/', '2/'].map((prefix) => [prefix, { keys: 200, bytes, historyBytes: 2 * bytes }]),
    );
    expect(divided.rows).to.deep.equal(whole.rows);
    expect(divided.parts).to.be.above(10);
  });
});
