import { expect } from 'chai';
import { rename } from 'node:fs/promises';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { enginesFor, MemberCluster } from './member-cluster.js';

for (const engine of enginesFor('members-salvage')) {
  describe(`A cluster that has lost its majority (${engine})`, () => {
    let cluster: MemberCluster;
    afterEach(() => cluster.close());

    it('is salvaged into a new one, which refuses the old replicas', async () => {
      cluster = await MemberCluster.start(engine);
      // Replica 3 has voted for every write once replica 1 is gone.
      await cluster.kill(1);
      await cluster.checkWrites();
      await cluster.kill(2);
      await until('both count as silent', hangLimitMs, async () => {
        const { members } = await cluster.list();
        return members.filter(({ inContact }) => inContact).length === 1 || undefined;
      });
      const refused = await cluster.member('remove', '1', '--timeout', '3s');
      expect(refused.stderr).to.match(/1 of 3 voters are reachable, .*`synod member salvage --help`\n$/);

      const file = `${cluster.dataOf(3)}.synod`;
      const salvage = () => runCommandLine(['member', 'salvage', file, '--data-dir', cluster.dataOf(3)]);
      expect((await salvage()).stderr).to.include('is in use by another process');
      await cluster.kill(3);
      const { exitCode, stdout, stderr } = await salvage();
      expect(exitCode, stderr).to.equal(0);
      expect(stdout).to.match(
        /^ACKNOWLEDGED WRITES MAY BE MISSING\.\n +voters: +1 of 3 present; missing: replicas 1 and 2\n/,
      );

      for (const id of [1, 2, 3]) {
        await rename(cluster.dataOf(id), `${cluster.dataOf(id)}-old`);
        const restored = await runCommandLine(['snapshot', 'restore', file, ...cluster.founderFlags(id)]);
        expect(restored.exitCode, restored.stderr).to.equal(0);
        cluster.startFounder(id);
      }
      await cluster.serves(1, 2, 3);
      await cluster.kill(1);
      await rename(cluster.dataOf(1), `${cluster.dataOf(1)}-new`);
      await rename(`${cluster.dataOf(1)}-old`, cluster.dataOf(1));
      expect((await cluster.startFounder(1).exited).stderr).to.match(
        /rejected replica 1: .* belongs to cluster /,
      );
      await cluster.checkWrites();
    });
  });
}
