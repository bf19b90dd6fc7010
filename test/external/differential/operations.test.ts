import { expect } from 'chai';
import type { StatusResponse } from '../../../gen/etcdserverpb/rpc.js';
import { failure, put, remove } from '../../api/etcd/etcd-client.js';
import { ttlUnitSeconds } from './calls.js';
import { nestingLimit, transactionOfDepth } from './known-differences.js';
import { etcdctl, startEtcd, startSynod, type Server } from './servers.js';

describe('Synod and etcd without a quota', () => {
  const servers: Server[] = [];

  before(async () => {
    servers.push(await startEtcd(['--quota-backend-bytes', '-1']));
    servers.push(await startSynod({ quotaBytes: -1 }));
  });
  after(() => Promise.all(servers.map((server) => server.close())));

  /** Expects the same result from both servers, and returns it. */
  async function alike<Result>(observe: (server: Server) => Promise<Result>): Promise<Result> {
    const [ofEtcd, ofSynod] = await Promise.all(servers.map(observe));
    expect(ofSynod).to.deep.equal(ofEtcd);
    return ofEtcd!;
  }

  it('report the same status, apart from sizes and positions', async () => {
    const comparable = (status: StatusResponse): object => ({
      dbSizeQuota: status.dbSizeQuota,
      isLearner: status.isLearner,
      downgradeInfo: status.downgradeInfo,
      hasSize: status.dbSizeInUse > 0n && status.dbSize >= status.dbSizeInUse,
    });
    await alike(async (server) => comparable(await server.client(0).status({})));
    const columns = await alike(
      async ({ address }) => (await etcdctl(address, 'endpoint status')).split(', ').length,
    );
    expect(columns).to.be.above(10);
  });

  it('keep the hash of a revision when it is compacted', async () => {
    const { isKept } = await alike(async (server) => {
      const client = server.client(0);
      for (const value of ['1', '2']) for (const key of ['a', 'b']) await client.put(put(key, value));
      const { revision } = (await client.deleteRange(remove('b'))).header!;
      await client.put(put('a', '3'));
      const { hash, compactRevision, hashRevision } = await client.hashKv({ revision });
      await client.compact({ revision, physical: true });
      return {
        ...{ compactRevision, hashRevision },
        isKept: (await client.hashKv({ revision })).hash === hash,
        laterCompactRevision: (await client.hashKv({ revision: 0n })).compactRevision,
        before: await failure(client.hashKv({ revision: revision - 1n })),
        future: await failure(client.hashKv({ revision: revision + 2n })),
      };
    });
    expect(isKept).to.equal(true);
  });

  it('accept transactions that are nested up to the documented limit', async () => {
    const request = transactionOfDepth(nestingLimit);
    expect(await alike((server) => failure(server.client(0).txn(request)))).to.equal('no error');
  });

  it('list leases in the order in which they expire', async () => {
    const ids = await alike(async (server) => {
      const client = server.client(0);
      for (const [ID, units] of [
        [1n, 3n],
        [2n, 1n],
        [3n, 2n],
        [4n, 1n],
      ] as const)
        await client.leaseGrant({ ID, TTL: units * ttlUnitSeconds });
      await client.leaseKeepAlive([{ ID: 2n }]);
      return (await client.leaseLeases({})).leases.map(({ ID }) => ID);
    });
    expect(ids).to.deep.equal([4n, 2n, 3n, 1n]);
  });
});
