import { expect } from 'chai';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  KVService,
  LeaseService,
  MaintenanceService,
  PutRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import { LockService } from '../../../gen/v3lockpb/v3lock.js';
import { internalCall } from '../../../src/api/call/call.js';
import { taskRunner } from '../../../src/api/call/pipeline.js';
import { changeTask, unchanged } from '../../../src/api/call/task.js';
import { outcomeUnknown } from '../../../src/api/etcd/errors.js';
import type { MethodTable } from '../../../src/api/table.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import type { Session } from '../../../src/state/operation.js';
import { claimVersionLimit } from '../../../src/state/writes/claim-rewrite.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { contextOf, etcdApiOf, textOf } from './etcd-api.js';
import { methods } from './lock-calls.js';
import { evenDisks } from './writers.js';

const holder = 1n;
const waiter = 2n;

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
      // The first claim of a member opens its session.
      await claimed(cutOff, holder);
      await release(holder);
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

    it('leaves no key behind that was written often, after the claim before it has left', async () => {
      await cluster.run(
        tables.get(serving)!.call(LeaseService.leaseGrant, { ID: 3n, TTL: 600n }, contextOf()),
      );
      await claimed(serving, holder);
      const before = await claimed(serving, 3n);
      const calls = [];
      for (let count = 0; count <= claimVersionLimit; count += 1)
        calls.push(await claimed(count % 2 === 0 ? serving : cutOff, waiter));
      before.giveUp();
      await cluster.pass(500);
      for (const call of calls) call.giveUp();
      await cluster.pass(1000);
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

    it('leaves no key behind if a snapshot hides the outcome of its claim', async () => {
      await leaveClaimInDoubt();
      const put = { ...PutRequest.decode(Buffer.alloc(0)), key: Buffer.from('other') };
      for (let count = 0; count < 300; count += 1)
        await cluster.run(tables.get(serving)!.call(KVService.put, put, contextOf()));
      await heal();
      expect(waitersKey()).to.equal(undefined);
    });

    it('does not execute a lost claim to learn its outcome', async () => {
      await claimed(cutOff, holder);
      const { frontend } = cluster.replica(cutOff);
      const propose = frontend.propose.bind(frontend);
      frontend.propose = () => {
        frontend.propose = propose;
        return Promise.reject(outcomeUnknown());
      };
      const { revision } = cluster.replica(serving).view();
      expect((await claimed(cutOff, waiter)).outcome).to.contain('request timed out');
      await cluster.pass(3000);
      expect(cluster.replica(serving).view().revision).to.equal(revision);
    });

    it('takes one write and no request id for a free lock', async () => {
      await claimed(serving, holder);
      await release(holder);
      const { frontend } = cluster.replica(serving);
      const propose = frontend.propose.bind(frontend);
      const requestIds: (string | undefined)[] = [];
      frontend.propose = (proposal, origin) => {
        requestIds.push(proposal.kind === 'write' ? proposal.requestId : proposal.kind);
        return propose(proposal, origin);
      };
      expect((await claimed(serving, waiter)).outcome).to.equal('acquired');
      expect(requestIds).to.deep.equal([undefined]);
    });

    it('opens another session for its claims if the first one has ended', async () => {
      const { frontend } = cluster.replica(serving);
      const propose = frontend.propose.bind(frontend);
      let session: Session | undefined;
      frontend.propose = (proposal, origin) => {
        if (proposal.kind === 'write') session ??= proposal.session;
        return propose(proposal, origin);
      };
      await claimed(serving, holder);
      await release(holder);
      await cluster.run(propose({ kind: 'close-session', clientId: session!.clientId }, contextOf()));
      expect((await claimed(serving, waiter)).outcome).to.equal('acquired');
    });

    describe('with a full quota', () => {
      const fill = () => {
        const request = { action: AlarmAction.ACTIVATE, memberID: 1n, alarm: AlarmType.NOSPACE };
        return cluster.run(tables.get(serving)!.call(MaintenanceService.alarm, request, contextOf()));
      };

      it('lets the holder repeat its call, which adds only a few versions', async () => {
        await claimed(serving, waiter);
        await fill();
        expect((await claimed(serving, holder)).outcome).to.contain('space exceeded');
        for (let count = 0; count < 12; count += 1)
          expect((await claimed(serving, waiter)).outcome).to.equal('acquired');
        expect(waitersKey()?.version).to.equal(claimVersionLimit);
      });

      for (const callCount of [1, claimVersionLimit])
        it(`keeps the lock of a later call, after ${callCount} earlier ones`, async () => {
          await claimed(serving, holder);
          const others = cluster.ids.filter((id) => id !== cutOff);
          for (let count = 1; count < callCount; count += 1) await claimed(others[count % 2]!, waiter);
          const call = await claimed(cutOff, waiter);
          await fill();
          await giveUpWhileCutOff(call);
          await release(holder);
          expect((await claimed(serving, waiter)).outcome).to.equal('acquired');
          await heal();
          expect(waitersKey()).not.to.equal(undefined);
        });
    });

    it('keeps a lock that its lease already had', async () => {
      await claimed(serving, waiter);
      await giveUpWhileCutOff(claim(cutOff, waiter));
      await heal();
      expect(waitersKey()).not.to.equal(undefined);
    });
  });

describe(`A claim that waits for the write rate of its prefix (seed ${seed})`, () => {
  it('delays no locks of other prefixes, however many pass it', async () => {
    const cluster = await SimulatedCluster.start({ engine: 'omnipaxos', seed, ...evenDisks });
    const table = etcdApiOf(cluster, cluster.proposer);
    await cluster.run(table.call(LeaseService.leaseGrant, { ID: holder, TTL: 600n }, contextOf()));
    const change = { prefix: 'slow/', isRemoval: false, rateBytesPerSecond: 1024 };
    const task = changeTask({ kind: 'change-quota', change }, unchanged);
    await cluster.run(taskRunner(cluster.replica(cluster.proposer)).run(task, internalCall()));
    const lock = (name: string) =>
      table.call(LockService.lock, { name: Buffer.from(name), lease: holder }, contextOf());
    const long = 'x'.repeat(5000);
    await cluster.run(lock(`slow/first-${long}`));
    let isThrottled = true;
    void lock(`slow/second-${long}`)
      .catch(textOf)
      .then(() => (isThrottled = false));
    await cluster.pass(100);
    for (let round = 0; round < 4; round += 1)
      await cluster.run(
        Promise.all(Array.from({ length: 300 }, (_, index) => lock(`other/${round}-${index}`))),
      );
    expect(isThrottled).to.equal(true);
  });
});
