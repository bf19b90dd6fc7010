import { expect } from 'chai';
import { join } from 'node:path';
import { Clerk } from '../../../../src/index.js';
import { temporaryDirectory } from '../../../system/processes/temporary-directory.js';
import { whileAppending } from '../../../support/appenders.js';
import { runClient } from '../../../support/run-client.js';
import { MixedCluster } from '../cluster.js';
import { lastRelease } from '../releases.js';
import { builtSoftware, current } from '../software.js';

const tenants = Array.from({ length: 24 }, (_, index) => `t/${10 + index}/`);
const filler = 'x'.repeat(750_000);

describe('a cluster of the last release with data, a lease and a watch', () => {
  it("is upgraded, gets two groups, is balanced and restarts group by group, and no call of that release's clerk fails", async () => {
    const directory = await temporaryDirectory();
    const release = await builtSoftware(lastRelease);
    const groups = await Promise.all(
      [1, 2, 3].map((group) =>
        MixedCluster.at(join(directory.path, `${group}`), 'omnipaxos', ['--election-timeout', '1s']),
      ),
    );
    const root = groups[0]!;
    const clerks: Clerk[] = [];
    const synod = async (line: string) => {
      const { exitCode, stdout, stderr } = await runClient([
        ...line.split(' '),
        '--endpoints',
        root.endpoints.join(),
      ]);
      expect(exitCode, stderr).to.equal(0);
      return stdout;
    };
    const restart = async (group: MixedCluster) => {
      for (const id of group.ids) await group.stop('SIGTERM', [id]).then(() => group.start(current, [id]));
    };
    try {
      await root.start(release);
      const old = (await release.clerk(root.endpoints)) as Clerk;
      const recent = new Clerk({ endpoints: root.endpoints });
      clerks.push(old, recent);
      const leaseId = await recent.leases.grant(3600);
      for (const tenant of tenants) {
        for (const index of [1, 2, 3, 4]) await old.put(`${tenant}${index}`, filler);
        await recent.transaction({ then: [{ put: `${tenant}leased`, value: '', leaseId }] });
      }
      const changes = await old.watch({ prefix: 't/' });
      const watching = async () => {
        const versions = new Map<string, number>();
        let deletions = 0;
        for await (const change of changes) {
          if (change.kind === 'put') {
            expect(change.entry.version).to.equal((versions.get(change.entry.key) ?? 0) + 1);
            versions.set(change.entry.key, change.entry.version);
          } else if ((deletions += 1) === tenants.length) return;
        }
        throw new Error('the watch has ended');
      };
      const grow = async () => {
        await restart(root);
        await root.finishUpgrade();
        await synod('shard allow t/ --depth 1');
        for (const group of groups.slice(1))
          await group.start(current).then(() => synod(`group add ${group.endpoints[0]!}`));
        for (const group of groups)
          await group.untilStatus('the group has a third of the keys', (all) =>
            all.every(({ keys }) => keys === 2 * tenants.length),
          );
        for (const group of groups) await restart(group);
        expect(await synod(`snapshot save ${join(directory.path, 'backup')} --format etcd`)).to.match(
          /^keys +144$/m,
        );
        await recent.leases.revoke(leaseId);
      };
      await Promise.all([
        watching(),
        whileAppending(
          [old, old],
          tenants.map((tenant) => `${tenant}log`),
          grow,
          200,
        ),
      ]);
      for (const tenant of tenants) expect((await old.get(`${tenant}4`)) === filler).to.equal(true);
    } finally {
      await Promise.all(clerks.map((clerk) => clerk.close()));
      await Promise.all(groups.map((group) => group.stop('SIGKILL')));
      await directory.remove();
    }
  });
});
