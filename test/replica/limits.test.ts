import { expect } from 'chai';
import { ClerkError } from '../../src/client/errors.js';
import { limitsFor } from '../../src/replica/limits.js';
import type { LimitsProposal } from '../../src/replica/membership/handshake.js';
import { latestRelease } from '../../src/sim/clusters/software.js';
import { rejection } from '../support/rejection.js';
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
