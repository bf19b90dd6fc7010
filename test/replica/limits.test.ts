import { expect } from 'chai';
import { KVService } from '../../gen/etcdserverpb/rpc.js';
import { ClerkError } from '../../src/client/errors.js';
import { limitsFor } from '../../src/replica/limits.js';
import type { LimitsProposal } from '../../src/replica/membership/handshake.js';
import { latestRelease } from '../../src/sim/clusters/software.js';
import { rejection } from '../support/rejection.js';
import { simulatedCalls } from '../support/simulated-calls.js';
import { SimulatedCluster } from '../support/simulated-cluster.js';

const mebibyte = 2 ** 20;
const member = (heapMebibytes: number, quotaBytes = 0): LimitsProposal => ({
  heapBytes: heapMebibytes * mebibyte,
  quotaBytes,
});

describe('the limits of a cluster', () => {
  it('leave room for two states in the smallest heap', () => {
    for (const heap of [64, 96, 256, 4096]) {
      const { quotaBytes, historyBytes } = limitsFor([member(8192), member(heap)]);
      expect(2 * (quotaBytes + historyBytes)).to.be.within(0.15 * heap * mebibyte, 0.8 * heap * mebibyte);
      expect(historyBytes).to.be.within(mebibyte, 256 * mebibyte);
    }
  });

  it('have the lowest quota that an operator has chosen', () => {
    const quotaOf = (...flags: number[]) => limitsFor(flags.map((flag) => member(64, flag))).quotaBytes;
    expect([quotaOf(0, 2 ** 40), quotaOf(7, -1, 5), quotaOf(0, -1)]).to.deep.equal([2 ** 40, 5, 0]);
  });

  for (const engine of ['paxos', 'omnipaxos'] as const) {
    it(`follow the members of ${engine}, but stay while one is absent`, async () => {
      const cluster = await SimulatedCluster.start({ engine, proposedLimits: member(1024) });
      const quotas = () => cluster.ids.map((id) => cluster.replica(id).space.limits.quotaBytes);
      const untilQuota = (bytes: number) =>
        cluster.until(() => cluster.cluster.isUp && quotas().every((quota) => quota === bytes));
      const restart = (proposedLimits: LimitsProposal) => {
        cluster.crash(3, 'kill');
        cluster.cluster.software.install(cluster.machine(3), { ...latestRelease, proposedLimits });
        cluster.boot(3);
      };
      await untilQuota(limitsFor([member(1024)]).quotaBytes);
      restart(member(128));
      await untilQuota(limitsFor([member(128)]).quotaBytes);
      restart(member(128, 1000));
      await untilQuota(1000);
      await cluster.pass(3000);
      const { applied } = cluster.replica(1).engine.log;
      await cluster.pass(3000);
      expect(cluster.replica(1).engine.log.applied, 'an idle log').to.equal(applied);

      cluster.crash(3, 'kill');
      cluster.crash(1, 'kill');
      cluster.boot(1);
      await cluster.pass(5000);
      const error = await rejection(cluster.run(cluster.clerk().put('k', 'x'.repeat(1000))), ClerkError);
      expect(error).to.include({ kind: 'refused', reason: 'QUOTA_EXCEEDED', outcome: 'not-executed' });
    });
  }

  it('are set in a new cluster that lacks a member', async () => {
    const cluster = new SimulatedCluster({
      engine: 'omnipaxos',
      replicaCount: 5,
      proposedLimits: member(1024, 1000),
    });
    cluster.boot(1, 2, 3, 4);
    await cluster.until(
      () => cluster.cluster.replicaOn(cluster.machine(1))?.space.limits.quotaBytes === 1000,
    );
  });
});

describe('a cluster that a client has compacted', () => {
  const limits = member(1024, 40_000);

  async function compactedCluster() {
    const cluster = await SimulatedCluster.start({ engine: 'omnipaxos', proposedLimits: limits });
    const clerk = cluster.clerk();
    const load = async () => {
      for (let count = 0; count < 40; count += 1) await clerk.put('k', 'x'.repeat(2000));
    };
    await cluster.run(clerk.put('k', 'x'));
    await cluster.run(simulatedCalls(cluster)(1)(KVService.compact, { revision: 2n, physical: false }));
    return { cluster, load };
  }

  it('discards the oldest history in place of raising the alarm', async () => {
    const { cluster, load } = await compactedCluster();
    await cluster.run(load());
    await cluster.until(() => cluster.isConverged);
    for (const id of cluster.ids)
      expect(cluster.replica(id).versions.historyBytes).to.be.within(24_000, 32_000);
  });

  it('keeps its history once one member asks for that, although another is absent', async () => {
    const { cluster, load } = await compactedCluster();
    cluster.crash(3, 'kill');
    cluster.crash(2, 'kill');
    const proposedLimits = { ...limits, quotaBytes: 80_000, keepsHistory: true };
    cluster.cluster.software.install(cluster.machine(2), { ...latestRelease, proposedLimits });
    cluster.boot(2);
    await cluster.pass(10_000);
    const error = await rejection(cluster.run(load()), ClerkError);
    expect(error.reason).to.equal('QUOTA_EXCEEDED');
    expect(cluster.replica(1).versions.compactRevision).to.equal(2);
    expect(cluster.replica(1).space.limits.quotaBytes).to.equal(40_000);
  });
});
