import { expect } from 'chai';
import { LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { ShardServiceService as shards } from '../../../gen/synod/shard/v1/shard.js';
import { LockService } from '../../../gen/v3lockpb/v3lock.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedGroups } from '../../support/simulated-groups.js';

describe(`a claim of a lock in another group (seed ${seed})`, () => {
  it('is removed after the response of that group was lost', async () => {
    const groups = new SimulatedGroups('omnipaxos', seed, undefined, { replicaCount: 1 });
    const { control } = groups;
    const root = await groups.start(groups.root);
    const two = await groups.add('two');
    await groups.call(root, shards.allow, { prefix: Buffer.from('t/'), depth: 1 });
    await groups.call(root, shards.join, { peerAddresses: [two.machines[0]!.host] });
    await groups.call(root, shards.move, {
      prefix: Buffer.from('t/a/'),
      action: { $case: 'group', value: 2 },
    });
    await control.pass(5000);
    await groups.call(root, LeaseService.leaseGrant, { ID: 7n, TTL: 600n });
    // The other group then knows the lease.
    await groups.call(root, LockService.lock, { name: Buffer.from('t/a/earlier'), lease: 7n });
    const claim = () => groups.latest(two).view().get('t/a/lock/7');

    const heal = control.simulation.network.block(two.machines[0]!.host, root.machines[0]!.host);
    const response = groups.send(root, LockService.lock, { name: Buffer.from('t/a/lock'), lease: 7n });
    await control.until(() => claim() !== undefined);
    expect(await control.run(response)).to.be.instanceOf(CallError);
    await control.pass(5000);
    heal();
    await control.until(() => claim() === undefined);
  });
});
