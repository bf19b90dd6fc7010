import { expect } from 'chai';
import { KVService, MaintenanceService } from '../../../gen/etcdserverpb/rpc.js';
import { compactByPolicy } from '../../../src/api/etcd/auto-compaction.js';
import { memberNumber } from '../../../src/api/etcd/header.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { put } from '../../api/etcd/etcd-client.js';
import { rejection } from '../../support/rejection.js';
import { simulatedCalls } from '../../support/simulated-calls.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';

describe('maintenance in simulated time', () => {
  it('MoveLeader makes each replica the leader with one election, while clients write', async () => {
    const cluster = await SimulatedCluster.start({ engine: 'omnipaxos' });
    const [at, clerk] = [simulatedCalls(cluster), cluster.clerk()];
    const move = (from: number, to: number) =>
      at(from)(MaintenanceService.moveLeader, {
        targetID: memberNumber(cluster.replica(1).identity.clusterId, to),
      });
    const write = async () => {
      for (let count = 0; count < 20; count += 1) await clerk.append('k', 'x');
    };
    for (let turn = 0; turn < 6; turn += 1) {
      const leader = cluster.proposer;
      const [next, { round }] = [1 + (leader % 3), cluster.replica(leader).identity];
      expect((await cluster.run(rejection(move(next, next), CallError))).message).to.equal(
        'etcdserver: not leader',
      );
      await cluster.run(Promise.all([move(leader, next), write()]));
      await cluster.pass(2000);
      expect([cluster.proposer, cluster.replica(next).identity.round]).to.deep.equal([next, round + 1]);
    }
    expect(await cluster.run(clerk.get('k'))).to.have.lengthOf(120);
  });

  for (const [policy, waitMs, least, most] of [
    [{ retentionMs: 10_000 }, 0, 8, 11],
    [{ revisions: 7 }, 300_000, 7, 7],
  ] as const)
    it(`automatic compaction keeps ${JSON.stringify(policy)}`, async () => {
      const cluster = await SimulatedCluster.start({ engine: 'omnipaxos', replicaCount: 1 });
      const call = simulatedCalls(cluster)(1);
      void compactByPolicy(cluster.replica(1), policy, cluster.clock, new Cancellation());
      for (let second = 0; second < 30; second += 1)
        await cluster.run(Promise.all([call(KVService.put, put('k', 'v')), cluster.clock.sleep(1000)]));
      await cluster.run(cluster.clock.sleep(waitMs), 2 * waitMs + 1);
      const { revision, compactRevision } = cluster.replica(1).view();
      expect(revision - compactRevision).to.be.within(least, most);
    });
});
