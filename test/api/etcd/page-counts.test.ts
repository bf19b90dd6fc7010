import { expect } from 'chai';
import { RangeRequest_SortTarget as SortTarget, RangeResponse } from '../../../gen/etcdserverpb/rpc.js';
import { KeyValueApi } from '../../../src/api/etcd/kv.js';
import { PageCounts } from '../../../src/api/etcd/page-counts.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import type { KeyRange } from '../../../src/state/mvcc/key-range.js';
import type { SessionOperation } from '../../../src/state/operation.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { instantClock, PairedStates } from '../../replica/state-file/paired-states.js';
import { putting, transaction } from '../../state/driven-state.js';
import { moveAll, moveNumber, twoGroups } from '../../state/shards/two-groups.js';
import { range } from './etcd-client.js';

describe('paging through a range', () => {
  it('reports exact counts for each revision and end, and reads each key a bounded number of times', async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)));
    pair.run({ kind: 'compact', revision: 1 });
    for (let key = 1000; key < 3000; key += 1) pair.run(transaction(putting(String(key), 'value')));
    await pair.keeper.commit();
    const { table } = pair.files.current!;
    const scan = table.scan.bind(table);
    let rowsRead = 0;
    table.scan = (from, to, limit, visit) =>
      scan(from, to, limit, (key, value) => {
        rowsRead += 1;
        visit(key, value);
      });
    const view = () => new ReadView(pair.state, instantClock);
    const api = new KeyValueApi(
      { view, identity: { clusterId: 'test', replica: replicaId(1), round: 1 } },
      instantClock,
    );
    const countOf = async (key: string, end: string, revision: bigint) => {
      const { parts } = await api
        .range(range(key, end, { limit: 50n, revision }))
        .respond(view(), view().revision);
      return Number(RangeResponse.decode(Buffer.concat([...parts])).count);
    };
    for (let first = 1000; first < 2500; first += 50) {
      const key = first === 1000 ? '1' : `${first - 1}\0`;
      const counts = [
        await countOf(key, '3', 0n),
        await countOf(key, '3', 1901n),
        await countOf(key, '28', 0n),
      ];
      expect(counts).to.deep.equal([3000 - first, 2900 - first, 2800 - first]);
    }
    expect(rowsRead, 'pages are read in growing steps').to.be.within(2000, 3 * 2 * 2000);
    rowsRead = 0;
    for (let first = 1010; first < 3100; first += 150)
      expect(await countOf(`${first - 1}\0`, '4', 1951n)).to.equal(Math.max(0, 2950 - first));
    expect(rowsRead, 'if two of three pages go to other replicas').to.be.below(2 * 2000);
    const { parts } = await api
      .range(range('1000', '1002', { keysOnly: true, sortTarget: SortTarget.VALUE }))
      .respond(view(), view().revision);
    const { kvs } = RangeResponse.decode(Buffer.concat([...parts]));
    expect(
      kvs.map(({ value }) => value.length),
      'only keys, sorted by value',
    ).to.deep.equal([0, 0]);
  });

  for (const returns of [false, true])
    it(`reports exact counts after the keys of an earlier page have ${returns ? 'returned without their history' : 'moved away'}`, async () => {
      const [one, two] = twoGroups();
      one.reloads = false;
      const run = (group: typeof one, operation: SessionOperation) =>
        group.apply({ kind: 'store-write', session: group.nextSession(), operation });
      run(one, { kind: 'compact', revision: 1 });
      const writing = (prefix: string) =>
        transaction(...Array.from({ length: 50 }, (_, index) => putting(`${prefix}${10 + index}`)));
      for (const prefix of ['a', 'b']) run(one, writing(prefix));
      const [view, revision] = [() => new ReadView(one.state, instantClock), BigInt(one.store.revision)];
      const api = new KeyValueApi(
        { view, identity: { clusterId: 'test', replica: replicaId(1), round: 1 } },
        instantClock,
      );
      const countFrom = async (key: string) =>
        (await api.select(range(key, 'c', { limit: 1n, revision }), { key, end: 'c' }, view())).count;
      expect(await countFrom('a')).to.equal(100);
      moveAll(one, two, moveNumber(1));
      if (returns) {
        for (let count = 0; count < 2; count += 1) run(two, writing('a'));
        two.store.compact(two.store.revision);
        moveAll(two, one, moveNumber(2));
      }
      expect([await countFrom('b'), await countFrom('b20')]).to.deep.equal([50, 40]);
    });
});

describe('the counts of pages', () => {
  /** Counts within a list of numbered keys, and returns how many of them were read. */
  function counterOf(keyCount: number, keyBytes: number) {
    const counts = new PageCounts();
    const keyOf = (number: number) => String(number).padStart(6, '0').padEnd(keyBytes);
    return async (last: number, revision = 1) => {
      let keysRead = 0;
      const countKeys = ({ key, end }: KeyRange) => {
        for (let number = parseInt(key) + 1; number < keyCount && keyOf(number) < end!; number += 1)
          keysRead += 1;
        return Promise.resolve(keysRead);
      };
      const page = { firstKey: keyOf(last), lastKey: keyOf(last), keyCount: 1, rangeEnd: 'z', revision };
      expect(await counts.countAfter({ ...page, hasRange: () => true }, countKeys)).to.equal(
        keyCount - 1 - last,
      );
      return keysRead;
    };
  }

  it('are exact for pages of any size in any order', async () => {
    const [count, random] = [counterOf(5000, 6), seededRandom(1)];
    for (let page = 0; page < 500; page += 1) await count(random.below(5000));
  });

  it('read each key at most twice in a list of thousands of pages', async () => {
    const count = counterOf(100_000, 6);
    let keysRead = 0;
    for (let last = 32; last < 100_000; last += 32) keysRead += await count(last);
    expect(keysRead).to.be.within(100_000, 200_000);
  });

  it('give up the least recently used lists to bound their memory', async () => {
    const count = counterOf(33, 4000);
    await count(0);
    for (let revision = 2; revision < 5000; revision += 1) {
      await count(0, revision);
      expect(await count(0)).to.equal(0);
    }
    expect(await count(0, 2)).to.equal(32);
  });
});
