import { expect } from 'chai';
import { LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { ElectionService } from '../../../gen/v3electionpb/v3election.js';
import { LockService } from '../../../gen/v3lockpb/v3lock.js';
import type { MethodTable } from '../../../src/api/table.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { contextOf, etcdApiOf, textOf } from './etcd-api.js';
import { evenDisks } from './writers.js';

const name = Buffer.from('name');
const holder = 1n;
const waiter = 2n;

const methods = {
  Lock: (table: MethodTable, lease: bigint, signal: Cancellation): Promise<unknown> =>
    table.call(LockService.lock, { name, lease }, contextOf({}, signal)),
  Campaign: (table: MethodTable, lease: bigint, signal: Cancellation): Promise<unknown> =>
    table.call(ElectionService.campaign, { name, lease, value: name }, contextOf({}, signal)),
};

for (const [engine, method] of [
  ['omnipaxos', 'Lock'],
  ['paxos', 'Campaign'],
] as const)
  describe(`A call of ${method} that gives up during an outage of ${engine} (seed ${seed})`, () => {
    let cluster: SimulatedCluster;
    /** The member that is cut off, and one of the majority. */
    let cutOff: number;
    let serving: number;
    let tables: Map<number, MethodTable>;

    function claim(id: number, lease: bigint) {
      const signal = new Cancellation();
      const call = { outcome: 'waits', giveUp: () => signal.abort() };
      methods[method](tables.get(id)!, lease, signal).then(
        () => (call.outcome = 'acquired'),
        (error: unknown) => (call.outcome = textOf(error)),
      );
      return call;
    }

    async function claimed(id: number, lease: bigint) {
      const call = claim(id, lease);
      await cluster.pass(500);
      return call;
    }

    const release = (lease: bigint) =>
      cluster.run(
        tables.get(serving)!.call(LockService.unlock, { key: Buffer.from(`name/${lease}`) }, contextOf()),
      );
    const waitersKey = () => cluster.replica(serving).view().get(`name/${waiter}`);

    async function heal(): Promise<void> {
      cluster.heal();
      await cluster.pass(3000);
    }

    async function giveUpWhileCutOff(call: { giveUp: () => void }): Promise<void> {
      cluster.isolate(cutOff);
      await cluster.pass(1500);
      call.giveUp();
      await cluster.pass(7000);
    }

    /** With `omnipaxos`, the claim is executed, but its member does not learn of that. */
    async function leaveClaimInDoubt(): Promise<void> {
      for (const id of cluster.ids) if (id !== cutOff) cluster.block(id, cutOff);
      const call = await claimed(cutOff, waiter);
      if (engine === 'omnipaxos') expect(waitersKey()).not.to.equal(undefined);
      await giveUpWhileCutOff(call);
    }

    beforeEach(async () => {
      cluster = await SimulatedCluster.start({ engine, seed, ...evenDisks, replicaCount: 5 });
      serving = cluster.proposer;
      cutOff = cluster.ids.find((id) => id !== serving)!;
      tables = new Map(cluster.ids.map((id) => [id, etcdApiOf(cluster, id)]));
      for (const ID of [holder, waiter])
        await cluster.run(tables.get(cutOff)!.call(LeaseService.leaseGrant, { ID, TTL: 600n }, contextOf()));
    });

    it('leaves no key behind', async () => {
      await claimed(serving, holder);
      await giveUpWhileCutOff(await claimed(cutOff, waiter));
      await heal();
      expect(waitersKey()).to.equal(undefined);
    });

    it('leaves no key behind after a claim in doubt', async () => {
      await leaveClaimInDoubt();
      await heal();
      expect(waitersKey()).to.equal(undefined);
    });

    it('leaves no key behind if it took over the key of an earlier call', async () => {
      await claimed(serving, holder);
      const earlier = await claimed(serving, waiter);
      const later = claim(cutOff, waiter);
      await cluster.until(() => waitersKey()?.version === 2);
      await giveUpWhileCutOff(later);
      earlier.giveUp();
      await heal();
      expect(waitersKey()).to.equal(undefined);
    });

    it('leaves no key behind if its client tries again and again', async () => {
      await claimed(serving, holder);
      await giveUpWhileCutOff(await claimed(cutOff, waiter));
      for (let count = 0; count < 5; count += 1) (await claimed(cutOff, waiter)).giveUp();
      await heal();
      expect(waitersKey()).to.equal(undefined);
    });

    for (const member of ['the same', 'another'])
      it(`keeps the claim of a later call that waits at ${member} member`, async () => {
        await claimed(serving, holder);
        await giveUpWhileCutOff(await claimed(cutOff, waiter));
        const later = await claimed(member === 'another' ? serving : cutOff, waiter);
        await heal();
        expect(later.outcome).to.equal('waits');
        await release(holder);
        await cluster.pass(1000);
        expect(later.outcome).to.equal('acquired');
        expect(waitersKey()).not.to.equal(undefined);
      });

    for (const order of ['an earlier', 'a later'])
      it(`keeps the lock that ${order} call has acquired at another member`, async () => {
        await claimed(serving, holder);
        const earlier = order === 'an earlier' ? await claimed(serving, waiter) : undefined;
        await giveUpWhileCutOff(await claimed(cutOff, waiter));
        await release(holder);
        const other = earlier ?? claim(serving, waiter);
        await cluster.until(() => other.outcome === 'acquired');
        await heal();
        expect(waitersKey()).not.to.equal(undefined);
      });

    for (const fate of ['executed', 'lost'])
      it(`keeps the lock of a later call after a claim in doubt that was ${fate}`, async () => {
        await (fate === 'executed' ? leaveClaimInDoubt() : giveUpWhileCutOff(claim(cutOff, waiter)));
        expect((await claimed(serving, waiter)).outcome).to.equal('acquired');
        await heal();
        expect(waitersKey()).not.to.equal(undefined);
      });

    it('leaves the lock to the other calls with its lease, which need few writes', async () => {
      await claimed(serving, holder);
      await giveUpWhileCutOff(await claimed(cutOff, waiter));
      const propose = cluster.replica(serving).frontend.propose.bind(cluster.replica(serving).frontend);
      let writes = 0;
      cluster.replica(serving).frontend.propose = (proposal, origin) => {
        writes += 1;
        return propose(proposal, origin);
      };
      const calls = Array.from({ length: 50 }, () => claim(serving, waiter));
      await cluster.pass(1000);
      await heal();
      await release(holder);
      await cluster.until(() => calls.every(({ outcome }) => outcome === 'acquired'));
      expect(writes).to.be.below(8 * calls.length);
    });

    it('keeps a lock that its lease already had', async () => {
      await claimed(serving, waiter);
      await giveUpWhileCutOff(claim(cutOff, waiter));
      await heal();
      expect(waitersKey()).not.to.equal(undefined);
    });
  });
