import { expect } from 'chai';
import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from '../../../gen/etcdserverpb/rpc.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { EtcdClient, failure, put, range, remove } from './etcd-client.js';

const exceeded = 'RESOURCE_EXHAUSTED etcdserver: mvcc: database space exceeded';
const value = 'x'.repeat(40_000);

describe('a cluster with a quota', () => {
  let cluster: LocalCluster;
  let clients: readonly EtcdClient[];
  let client: EtcdClient;
  const alarmsAt = async (each: EtcdClient) =>
    (await each.alarm({ action: AlarmAction.GET, memberID: 0n, alarm: AlarmType.NONE })).alarms;

  before(async () => {
    cluster = await startLocalCluster(3, { quotaBytes: 100_000, electionTimeoutMs: 2000 });
    clients = cluster.endpoints.map((endpoint) => new EtcdClient(endpoint));
    client = clients[0]!;
    await until(
      'the quota is set',
      hangLimitMs,
      async () => (await client.status({})).dbSizeQuota === 100_000n || undefined,
    );
  });
  after(async () => {
    for (const each of clients) each.close();
    await cluster.close();
  });

  it('refuses writes above it and lists the alarm at every member, until keys are deleted', async () => {
    for (const key of ['a', 'b']) await client.put(put(key, value));
    expect(await failure(client.put(put('c', value)))).to.equal(exceeded);
    const { members, header } = await client.memberList({ linearizable: true });
    for (const each of clients) {
      expect(await alarmsAt(each)).to.deep.equal(
        members.map(({ ID }) => ({ memberID: ID, alarm: AlarmType.NOSPACE })),
      );
      expect((await each.status({})).errors).to.include(`memberID:${header!.memberId} alarm:NOSPACE`);
      expect(await failure(each.leaseGrant({ ID: 0n, TTL: 60n }))).to.equal(exceeded);
      expect((await each.range(range('a'))).count).to.equal(1n);
    }
    await client.compact({ revision: 3n, physical: true });
    await client.deleteRange(remove('a'));
    expect(await alarmsAt(client)).to.deep.equal([]);
    await client.put(put('c', value));
  });

  it('has an alarm that one member raises and another clears', async () => {
    const alarm = { memberID: 2n ** 64n - 1n, alarm: AlarmType.NOSPACE };
    expect((await client.alarm({ ...alarm, action: AlarmAction.ACTIVATE })).alarms).to.deep.equal([alarm]);
    expect(await alarmsAt(clients[1]!)).to.deep.equal([alarm]);
    expect(await failure(client.put(put('d', '')))).to.equal(exceeded);
    const disarm = async () => (await clients[2]!.alarm({ ...alarm, action: AlarmAction.DEACTIVATE })).alarms;
    expect([await disarm(), await disarm()]).to.deep.equal([[alarm], []]);
    await client.put(put('d', ''));
  });
});
