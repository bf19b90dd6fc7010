import { expect } from 'chai';
import { KVService, LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService as keyValues } from '../../../gen/synod/kv/v1/kv.js';
import { ShardServiceService as shards } from '../../../gen/synod/shard/v1/shard.js';
import type { Stub } from '../../../src/api/table.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { ApiTransport } from '../../../src/sim/clusters/api-transport.js';
import type { VotingCluster } from '../../../src/sim/clusters/voting-cluster.js';
import { rejection } from '../../support/rejection.js';
import { SimulatedGroups } from '../../support/simulated-groups.js';
import { put, remove } from './etcd-client.js';

describe('the session in the metadata of a client that names no cluster', () => {
  let groups: SimulatedGroups;
  let root: VotingCluster;
  let two: VotingCluster;
  const at =
    (cluster: VotingCluster, sessionGroup?: string) =>
    <Request, Response>(stub: Stub<Request, Response>, request: NoInfer<Request>, session?: string) => {
      const ends = cluster.clientEnds('client', groups.control.simulation.newProcess('client'), 0)[0]!;
      const call = new ApiTransport({ ...ends, ...(sessionGroup && { sessionGroup }) }).unary(stub);
      return groups.control.run(call(request, { timeoutMs: 5000, session }));
    };
  const reasonOf = async (call: Promise<unknown>) => (await rejection(call, CallError)).reason;

  before(async () => {
    groups = new SimulatedGroups('omnipaxos', 1, undefined, { replicaCount: 1 });
    [root, two] = [await groups.start(groups.root), await groups.add('two')];
    await groups.call(root, shards.allow, { prefix: Buffer.from('t/'), depth: 1 });
    await groups.call(root, shards.join, { peerAddresses: [two.machines[0]!.host] });
    await groups.call(root, shards.move, {
      prefix: Buffer.from('t/a/'),
      action: { $case: 'group', value: 2 },
    });
    await groups.control.pass(5000);
  });

  it('is in group 1, and returns the first result at any group', async () => {
    const { clientId } = await at(two)(keyValues.openSession, {});
    const writeAll = async (call: ReturnType<typeof at>) => {
      const { revision } = (await call(KVService.put, put('k', ''), `${clientId} 1 0`)).header!;
      const { deleted } = await call(KVService.deleteRange, remove('k'), `${clientId} 2 0`);
      const { ID } = await call(LeaseService.leaseGrant, { TTL: 60n, ID: 0n }, `${clientId} 3 0`);
      await call(LeaseService.leaseRevoke, { ID }, `${clientId} 4 0`);
      await call(KVService.compact, { revision, physical: false }, `${clientId} 5 0`);
      expect(deleted).to.equal(1n);
      return [revision, ID];
    };
    expect(await writeAll(at(two))).to.deep.equal(await writeAll(at(root)));
    expect(await reasonOf(at(two)(KVService.put, put('other', ''), `${clientId} 1 0`))).to.equal(
      'SEQUENCE_REUSED',
    );
    expect(await reasonOf(at(two)(KVService.put, put('t/a/k', ''), `${clientId} 6 0`))).to.equal('NOT_HERE');
  });

  it('is in the group that the client names', async () => {
    const [relayed, direct] = [root, two].map((cluster) =>
      at(cluster, groups.latest(two).identity.clusterId),
    );
    const { clientId } = await relayed!(keyValues.openSession, {});
    const write = [KVService.put, put('t/a/k', ''), `${clientId} 1 0`] as const;
    expect(await relayed!(...write)).to.deep.equal(await direct!(...write));
    expect(await rejection(at(root, 'unknown')(...write), CallError)).to.include({
      code: 'NOT_FOUND',
      reason: 'WRONG_CLUSTER',
    });
  });

  it('is rejected if it is malformed', async () => {
    for (const session of ['', '1 1', '0 1 0', '1 -1 0', '1 1e3 0', '1 1 0, 1 2 0', `${2 ** 53} 1 0`])
      expect(await reasonOf(at(root)(KVService.put, put('k', ''), session)), session).to.equal('BAD_REQUEST');
    expect(await reasonOf(at(root)(KVService.put, put('k', ''), '1 2000 0'))).to.equal(
      'SEQUENCE_OUTSIDE_WINDOW',
    );
  });
});
