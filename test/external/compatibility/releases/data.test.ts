import { expect } from 'chai';
import { join } from 'node:path';
import { valueLimitBytes } from '../../../../src/state/limits.js';
import { archivedThrough, restore } from '../../../backup/archive/archived-cluster.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { freePorts } from '../../../support/free-ports.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { MixedCluster } from '../cluster.js';
import {
  expectContents,
  expectVersions,
  limits,
  numberedEntries,
  putAll,
  revisionAt,
  type Contents,
} from '../contents.js';
import { goOnLiving, runOn } from '../life.js';
import { builtSoftware, current, Software } from '../software.js';
import { builtRelease, releasesOfRun } from './release.js';

describe('the data of a release', () => {
  let directory: TemporaryDirectory;
  let cluster: MixedCluster | undefined;
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await cluster?.stop('SIGKILL');
    await directory.remove();
  });

  for (const release of releasesOfRun) {
    const hasArchive = release.stateVersion >= 14;
    it(`is restored from its backup${hasArchive ? ', and from its archive' : ''}: ${release.name}`, async () => {
      const contents: Contents = { values: {} };
      const archive = join(directory.path, 'archive');
      const backup = join(directory.path, 'backup');
      cluster = await MixedCluster.at(directory.path, 'omnipaxos', []);
      if (hasArchive) cluster.ownFlags.set(1, ['--backup-dir', archive, '--backup-archive']);
      const old = await runOn(cluster, release, contents);
      const endpoint = cluster.endpointOf(1);
      await old.run('snapshot', 'save', backup, '--timeout', '2m', '--endpoints', cluster.endpoints.join());
      const fromBackup = await restore(directory.path, backup, '--bump-revision', '0');
      await fromBackup.use((_, address) => expectVersions(address, contents));
      if (!hasArchive) return;

      const revision = await revisionAt(endpoint);
      await archivedThrough(archive, revision);
      await cluster.stop('SIGKILL');
      const fromArchive = await restore(directory.path, archive, '--at-revision', `${revision}`);
      delete contents.past;
      await fromArchive.use((_, address) => expectVersions(address, contents));
    });

    it(`opens in synod dev: ${release.name}`, async () => {
      const [port] = await freePorts(3);
      const contents: Contents = { values: {} };
      const inDev = async (software: Software, prefix: string) => {
        const dev = software.start('dev', '--port', String(port), '--data-dir', join(directory.path, 'data'));
        try {
          const endpoints = await until('dev is ready', hangLimitMs, () => {
            expect(dev.exit, dev.stderr).to.equal(undefined);
            return /^ready: (.*)\n/m.exec(dev.stdout)?.[1]?.split(',');
          });
          const clerk = await software.clerk(endpoints);
          for (const [key, value] of Object.entries(contents.values))
            expect(await clerk.get(key, limits), key).to.equal(value);
          await putAll(clerk, contents, numberedEntries(prefix, 400, 1000));
          await clerk.close();
          await software.run(
            'snapshot',
            'save',
            join(directory.path, `${prefix}.synod`),
            '--endpoints',
            endpoints.join(),
          );
        } finally {
          await dev.stop('SIGTERM');
        }
      };
      await inDev(await builtSoftware(release), 'release');
      await inDev(current, 'current');
      await inDev(current, 'restarted');
    });
  }

  // This case builds a further release, so it runs in the turn of the later one.
  if (releasesOfRun.some(({ commit }) => commit === '6a70997'))
    it('recovers after 6a70997 has exited at the first snapshot of the keys of 489e8bd', async () => {
      const contents: Contents = { values: {} };
      const first = new Software(await builtRelease('489e8bd'));
      const second = new Software(await builtRelease('6a70997'));
      const started = (cluster = await MixedCluster.at(directory.path, 'paxos', []));
      await started.start(first);
      const clerk = await first.clerk(started.endpoints);
      await putAll(clerk, contents, numberedEntries('key', 1200, 1000));
      await clerk.close();
      await started.stop('SIGTERM');

      await started.start(second);
      await started.untilStateVersion(5);
      const processes = started.ids.map((id) => started.processOf(id));
      const writer = await second.clerk(started.endpoints);
      const large = numberedEntries('load', 40, valueLimitBytes);
      const writing = putAll(writer, contents, large).catch(() => undefined);
      await Promise.race(processes.map(({ exited }) => exited));
      const { exit, stderr } = processes.find((one) => one.exit !== undefined)!;
      await started.stop('SIGKILL');
      await writer.close();
      await writing;
      expect(exit).to.equal(70);
      expect(stderr).to.include('the fragments of a version differ');

      await started.start(current);
      await started.untilStatus('each replica has a snapshot', (all) =>
        all.every(({ storage }) => storage?.snapshotThrough !== null),
      );
      await expectContents(started, current, contents);
      await goOnLiving(started, contents);
    });
});
