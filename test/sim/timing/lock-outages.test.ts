import { expect } from 'chai';
import { LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { LockService } from '../../../gen/v3lockpb/v3lock.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { contextOf, etcdApiOf } from './etcd-api.js';
import { methods } from './lock-calls.js';
import { evenDisks } from './writers.js';

const rounds = 12;
const clientCount = 3;

for (const engine of ['omnipaxos', 'paxos'] as const)
  describe(`Locks of ${engine} (seed ${seed})`, () => {
    it('have one holder through random outages, and lose the keys of failed calls', async () => {
      const cluster = await SimulatedCluster.start({ engine, seed, ...evenDisks });
      const random = seededRandom(seed);
      const below = (limit: number) => random.below(limit);
      const anyMember = () => 1 + below(cluster.ids.length);
      const tables = new Map(cluster.ids.map((id) => [id, etcdApiOf(cluster, id)]));
      const keyOf = (lease: bigint) => `name/${lease.toString(16)}`;
      const latest = () =>
        cluster.ids
          .map((id) => cluster.replica(id).view())
          .reduce((one, other) => (other.revision > one.revision ? other : one));
      const holders = new Set<bigint>();
      const problems: string[] = [];
      /** The leases with a call that has tried to hold an existing key. Its client cannot know whether it has the lock. */
      const mayHold = new Set<string>();
      for (const id of cluster.ids) {
        const { frontend } = cluster.replica(id);
        const propose = frontend.propose.bind(frontend);
        frontend.propose = (proposal, origin) => {
          if (proposal.kind === 'write' && proposal.operation?.kind === 'transaction') {
            const { compares, success } = proposal.operation.transaction;
            const isHold = compares[0]?.target === 'create' && compares[0].operand !== 0;
            if (isHold && success[0]?.kind === 'put') mayHold.add(success[0].key);
          }
          return propose(proposal, origin);
        };
      }
      let heldCount = 0;
      let failedCount = 0;

      /** The client does not wait for the end of a call that it has given up. */
      async function tryLock(lease: bigint): Promise<boolean> {
        const signal = new Cancellation();
        const method = lease % 2n === 0n ? methods.Lock : methods.Campaign;
        const call = method(tables.get(anyMember())!, lease, signal).then(
          () => true,
          () => false,
        );
        const timeout = cluster.clock.sleep(below(2) === 0 ? below(60) : below(2500)).then(() => false);
        const isHeld = await Promise.race([call, timeout]);
        signal.abort();
        void call.then((isGranted) => isGranted && !isHeld && mayHold.add(keyOf(lease)));
        return isHeld;
      }

      /** Holds the lock until the outage has been over for a while, so that a late removal would hit it. */
      async function hold(lease: bigint, untilMs: number): Promise<void> {
        heldCount += 1;
        if (holders.size > 0) problems.push(`${lease} has the lock beside ${[...holders].join()}`);
        holders.add(lease);
        await cluster.clock.sleep(below(2) === 0 ? below(1000) : untilMs - cluster.clock.now());
        if (latest().get(keyOf(lease)) === undefined) problems.push(`${lease} has lost its key`);
        holders.delete(lease);
      }

      async function unlock(lease: bigint): Promise<void> {
        const request = { key: Buffer.from(keyOf(lease)) };
        for (let attempt = 0; attempt < 100; attempt += 1) {
          const call = tables.get(anyMember())!.call(LockService.unlock, request, contextOf());
          if (await call.then(Boolean, () => false)) return;
        }
        problems.push(`${lease} cannot unlock`);
      }

      async function client(lease: bigint, healMs: number): Promise<void> {
        const stopMs = cluster.clock.now() + below(healMs + 1000 - cluster.clock.now());
        do {
          await cluster.clock.sleep(below(600));
          if (await tryLock(lease)) return hold(lease, healMs + 2500).then(() => unlock(lease));
          failedCount += 1;
        } while (cluster.clock.now() < stopMs);
      }

      function beginOutage(): void {
        const member = anyMember();
        const kind = below(4);
        if (kind === 0) for (const id of cluster.ids) cluster.isolate(id);
        else if (kind === 1) cluster.isolate(member);
        else
          for (const id of cluster.ids.filter((other) => other !== member))
            if (kind === 2) cluster.block(id, member);
            else cluster.block(member, id);
      }

      await cluster.pass(2000);
      for (let round = 0; round < rounds; round += 1) {
        const leases = Array.from({ length: clientCount }, (_, index) =>
          BigInt(1 + round * clientCount + index),
        );
        for (const ID of leases)
          await cluster.run(tables.get(1)!.call(LeaseService.leaseGrant, { ID, TTL: 6000n }, contextOf()));
        const calmMs = below(1200);
        const outageMs = 500 + below(11_000);
        const healMs = cluster.clock.now() + calmMs + outageMs;
        const clients = Promise.all(leases.map((lease) => client(lease, healMs)));
        await cluster.pass(calmMs);
        beginOutage();
        await cluster.pass(outageMs);
        cluster.heal();
        await cluster.run(clients);
        await cluster.pass(4000);
        expect(problems, `round ${round}`).to.deep.equal([]);
        const left = leases.map(keyOf).filter((key) => latest().get(key) !== undefined && !mayHold.has(key));
        expect(left, `round ${round}`).to.deep.equal([]);
        for (const ID of leases)
          await cluster.run(tables.get(1)!.call(LeaseService.leaseRevoke, { ID }, contextOf()));
      }
      expect(heldCount).to.be.above(0);
      expect(failedCount).to.be.above(rounds);
    });
  });
