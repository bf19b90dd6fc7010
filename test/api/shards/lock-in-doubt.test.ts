import { expect } from 'chai';
import { KVService, LeaseService, PutRequest } from '../../../gen/etcdserverpb/rpc.js';
import { ShardServiceService as shards } from '../../../gen/synod/shard/v1/shard.js';
import { LockService } from '../../../gen/v3lockpb/v3lock.js';
import { internalCall } from '../../../src/api/call/call.js';
import { CallError } from '../../../src/rpc/call-error.js';
import type { VotingCluster } from '../../../src/sim/clusters/voting-cluster.js';
import { encodeStoreOperation } from '../../../src/state/codec/store-wire.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedGroups } from '../../support/simulated-groups.js';

for (const direction of ['from group 1 to group 2', 'from group 2 to group 1'])
  describe(`a claim of a lock ${direction} (seed ${seed})`, () => {
    const prefix = direction.endsWith('2') ? 't/a/' : 't/b/';
    const request = { name: Buffer.from(`${prefix}lock`), lease: 7n };
    let groups: SimulatedGroups;
    let called: VotingCluster;
    let owner: VotingCluster;
    const claim = () => groups.latest(owner).view().get(`${prefix}lock/7`);

    async function start(): Promise<void> {
      groups = new SimulatedGroups('omnipaxos', seed, undefined, { replicaCount: 1 });
      const root = await groups.start(groups.root);
      const two = await groups.add('two');
      [called, owner] = prefix === 't/a/' ? [root, two] : [two, root];
      await groups.call(root, shards.allow, { prefix: Buffer.from('t/'), depth: 1 });
      await groups.call(root, shards.join, { peerAddresses: [two.machines[0]!.host] });
      await groups.call(root, shards.move, {
        prefix: Buffer.from('t/a/'),
        action: { $case: 'group', value: 2 },
      });
      await groups.control.pass(5000);
      await groups.call(root, LeaseService.leaseGrant, { ID: 7n, TTL: 600n });
      // The other group then knows the lease, and has a session for claims.
      await groups.call(called, LockService.lock, { name: Buffer.from(`${prefix}earlier`), lease: 7n });
    }

    /** Returns a function that ends the outage. */
    async function loseResponse(): Promise<() => void> {
      const { control } = groups;
      const heal = control.simulation.network.block(owner.machines[0]!.host, called.machines[0]!.host);
      const response = groups.send(called, LockService.lock, request);
      await control.until(() => claim() !== undefined);
      expect(await control.run(response)).to.be.instanceOf(CallError);
      await control.pass(15_000);
      return heal;
    }

    it('is removed after its response was lost', async () => {
      await start();
      const heal = await loseResponse();
      heal();
      await groups.control.until(() => claim() === undefined, 10_000);
    });

    it('is removed after it took over a key, although the history was compacted meanwhile', async () => {
      await start();
      const { control } = groups;
      await groups.call(groups.root, LeaseService.leaseGrant, { ID: 8n, TTL: 600n });
      await groups.call(owner, LockService.lock, { ...request, lease: 8n });
      const put = { ...PutRequest.decode(Buffer.alloc(0)), key: Buffer.from(`${prefix}lock/7`), lease: 7n };
      await groups.call(owner, KVService.put, put);
      const { frontend } = groups.latest(owner);
      const propose = frontend.propose.bind(frontend);
      let heal: (() => void) | undefined;
      frontend.propose = async (proposal, origin) => {
        const result = await propose(proposal, origin);
        if (claim()?.version === 2)
          heal ??= control.simulation.network.block(owner.machines[0]!.host, called.machines[0]!.host);
        return result;
      };
      expect(await control.run(groups.send(called, LockService.lock, request))).to.be.instanceOf(CallError);
      const { header } = await groups.call(owner, KVService.put, {
        ...put,
        key: Buffer.from(`${prefix}other`),
        lease: 0n,
      });
      const operation = { kind: 'compact', revision: Number(header!.revision) } as const;
      const write = encodeStoreOperation(operation);
      // Only group 1 compacts by itself.
      if (owner === groups.root)
        await control.run(
          propose({ kind: 'write', write, session: undefined, requestId: undefined }, internalCall()),
        );
      heal!();
      await control.until(() => claim() === undefined, 10_000);
    });

    it('stays if a later call has acquired the lock', async () => {
      await start();
      const heal = await loseResponse();
      await groups.call(owner, LockService.lock, request);
      heal();
      await groups.control.pass(10_000);
      expect(claim()).not.to.equal(undefined);
    });

    it('fails if its lease does not exist', async () => {
      await start();
      const response = await groups.control.run(
        groups.send(called, LockService.lock, { ...request, lease: 8n }),
      );
      expect(response).to.include({ message: 'etcdserver: requested lease not found' });
    });
  });
