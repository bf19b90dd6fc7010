import { expect } from 'chai';
import { RangeRequest_SortTarget as SortTarget, RangeResponse } from '../../../gen/etcdserverpb/rpc.js';
import type { Caller } from '../../../src/api/caller.js';
import { KeyValueApi } from '../../../src/api/etcd/kv.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { ReadView } from '../../../src/state/read-view.js';
import { instantClock, PairedStates } from '../../replica/state-file/paired-states.js';
import { putting, transaction } from '../../state/driven-state.js';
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
    const caller = { read: () => Promise.resolve(view()) } as unknown as Caller;
    const countOf = async (key: string, end: string, revision: bigint) => {
      const { parts } = await api.range(range(key, end, { limit: 50n, revision }), caller);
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
    expect(rowsRead).to.be.within(2000, 3 * 3 * 2000);
    rowsRead = 0;
    for (let first = 1010; first < 3100; first += 150)
      expect(await countOf(`${first - 1}\0`, '4', 1951n)).to.equal(Math.max(0, 2950 - first));
    expect(rowsRead, 'if two of three pages go to other replicas').to.be.below(5 * 2000);
    const { parts } = await api.range(
      range('1000', '1002', { keysOnly: true, sortTarget: SortTarget.VALUE }),
      caller,
    );
    const { kvs } = RangeResponse.decode(Buffer.concat([...parts]));
    expect(
      kvs.map(({ value }) => value.length),
      'only keys, sorted by value',
    ).to.deep.equal([0, 0]);
  });
});
