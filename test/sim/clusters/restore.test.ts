import { expect } from 'chai';
import { drawPlan } from '../../../src/sim/plan.js';
import { simulate } from '../../../src/sim/simulate.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { variantsOfRun } from '../../support/exhaustive.js';

describe('a cluster restored from a backup while its clients keep running', () => {
  for (const engine of variantsOfRun(['paxos', 'omnipaxos'] as const)) {
    it(`has the writes before the backup and all later ones: ${engine}`, async () => {
      const cluster = await SimulatedCluster.start({ engine });
      const [one, other] = [cluster.clerk(), cluster.clerk()];
      await cluster.run(one.append('k', 'a'));
      await cluster.run(other.append('k', 'b'));
      let backup: readonly Uint8Array[] | undefined;
      cluster.cluster.save(cluster.machine(cluster.proposer), (saved) => (backup = saved));
      await cluster.until(() => backup !== undefined);
      await cluster.run(one.append('k', 'lost'));
      cluster.cluster.restore(backup!);
      await cluster.until(() => !cluster.cluster.isRestoring);
      // Both clerks use sequence numbers that the other one has used.
      for (const clerk of [other, one, other]) await cluster.run(clerk.append('k', 'c'));
      expect(await cluster.run(one.get('k'))).to.equal('abccc');
      expect(cluster.cluster.periods.map(({ initial }) => initial)).to.deep.equal([
        [],
        [{ kind: 'put', key: 'k', value: 'ab' }],
      ]);
    });
  }

  it('passes the checks of the versioned store with and without a bump of the revision', async () => {
    const seen = new Set<'bumped' | 'kept'>();
    for (let seed = 1; seed <= 500 && seen.size < 2; seed += 1) {
      const options = { engine: 'omnipaxos', seed } as const;
      const { faults, storeClients } = drawPlan(options);
      if (storeClients === 0 || faults.every(({ kind }) => kind !== 'restore')) continue;
      const { verdict, tally } = await simulate({ ...options, hasTrace: false });
      expect(verdict, `seed ${seed}`).to.deep.equal({ kind: 'passed' });
      const bumps = tally['restores that bump the revision'] ?? 0;
      if (bumps > 0) seen.add('bumped');
      if ((tally['restored backups'] ?? 0) > bumps) seen.add('kept');
    }
    expect([...seen]).to.have.members(['bumped', 'kept']);
  });
});
