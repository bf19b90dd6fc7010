import { expect } from 'chai';
import { KVService, LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService as keyValues } from '../../../gen/synod/kv/v1/kv.js';
import { QuotaServiceService as quotas } from '../../../gen/synod/quota/v1/quota.js';
import { ShardServiceService as shards } from '../../../gen/synod/shard/v1/shard.js';
import { UsageServiceService as usage } from '../../../gen/synod/usage/v1/usage.js';
import type { Stub } from '../../../src/api/table.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { ApiTransport } from '../../../src/sim/clusters/api-transport.js';
import type { VotingCluster } from '../../../src/sim/clusters/voting-cluster.js';
import { rejection } from '../../support/rejection.js';
import { SimulatedGroups } from '../../support/simulated-groups.js';
import { put, range, remove } from '../etcd/etcd-client.js';

for (const namesRoot of [false, true]) {
  describe(`a group without its first map, for a client that names ${namesRoot ? 'group 1' : 'no group'}`, () => {
    let groups: SimulatedGroups;
    let two: VotingCluster;
    let clientId: number;
    const call = <Request>(stub: Stub<Request, unknown>, request: NoInfer<Request>, sequence?: number) => {
      const ends = two.clientEnds('client', groups.control.simulation.newProcess('client'), 0)[0]!;
      const named = namesRoot && { sessionGroup: groups.latest(groups.root).identity.clusterId };
      const session = sequence === undefined ? undefined : `${clientId} ${sequence} 0`;
      const send = new ApiTransport({ ...ends, ...named }).unary(stub);
      return groups.control.run(send(request, { timeoutMs: 5000, session }));
    };
    const text = (sequence: number) => ({
      key: 'text',
      value: 'v',
      session: { clientId, sequence, acknowledgedThrough: 0 },
    });
    const calls = {
      Describe: () => call(keyValues.describe, { wantsHistoryId: false }),
      OpenSession: () => call(keyValues.openSession, {}),
      'Append in a session': () => call(keyValues.append, text(1)),
      'Put in a session': () => call(KVService.put, put('k', 'v'), 2),
      'DeleteRange in a session': () => call(KVService.deleteRange, remove('k'), 3),
      'LeaseGrant in a session': () => call(LeaseService.leaseGrant, { TTL: 60n, ID: 0n }, 4),
      Put: () => call(KVService.put, put('k', 'v')),
      Range: () => call(KVService.range, range('k')),
      LeaseGrant: () => call(LeaseService.leaseGrant, { TTL: 60n, ID: 0n }),
      LeaseTimeToLive: () => call(LeaseService.leaseTimeToLive, { ID: 7n, keys: false }),
      LeaseLeases: () => call(LeaseService.leaseLeases, {}),
      Space: () => call(usage.space, { prefix: Buffer.alloc(0), depth: 1, limit: 0 }),
      'List of quotas': () => call(quotas.list, {}),
      CloseSession: () => call(keyValues.closeSession, { clientId }),
    };

    before(async () => {
      groups = new SimulatedGroups('omnipaxos', 1, undefined, { replicaCount: 1 });
      await groups.start(groups.root);
      two = await groups.add('two', 1);
      ({ clientId } = await groups.call(groups.root, keyValues.openSession, {}));
      const value = groups.latest(groups.root).identity.clusterId;
      await groups.control.run(groups.latest(two).group.apply({ kind: { $case: 'enrol', value } }));
    });

    for (const [name, send] of Object.entries(calls))
      it(`is unavailable for ${name}`, async () => {
        expect(await rejection(send(), CallError)).to.include({
          code: 'UNAVAILABLE',
          reason: 'NOT_PROPOSED',
        });
      });

    it('serves the same calls when it has joined', async () => {
      await groups.call(groups.root, shards.join, { peerAddresses: [two.machines[0]!.host] });
      await groups.control.pass(1000);
      for (const send of Object.values(calls)) await send();
      expect(await groups.call(groups.root, keyValues.get, { key: 'text' })).to.include({ value: 'v' });
    });
  });
}
