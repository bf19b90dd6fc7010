import { expect } from 'chai';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { valueLimitBytes } from '../../../../src/state/limits.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { freePorts } from '../../../support/free-ports.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { MixedCluster } from '../cluster.js';
import { expectContents, limits, numberedEntries, putAll, type Contents } from '../contents.js';
import { votingEngines } from '../fixture.js';
import { createCluster, expectRestorable, goOnLiving } from '../life.js';
import { current, Software } from '../software.js';
import { builtRelease, releases } from './release.js';

describe('the data of a release', () => {
  let directory: TemporaryDirectory;
  let cluster: MixedCluster | undefined;
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await cluster?.stop('SIGKILL');
    await directory.remove();
  });

  for (const commit of releases) {
    for (const engine of votingEngines) {
      for (const [signal, how] of [
        ['SIGTERM', 'stopped'],
        ['SIGKILL', 'killed'],
      ] as const) {
        it(`opens whole and stays usable: ${commit}, ${engine}, ${how}`, async () => {
          const release = new Software(await builtRelease(commit));
          cluster = await MixedCluster.at(directory.path, engine);
          const contents = await createCluster(cluster, release);
          const backup = join(directory.path, 'release.synod');
          await release.run(
            'snapshot',
            'save',
            backup,
            '--timeout',
            '2m',
            '--endpoints',
            cluster.endpoints.join(),
          );
          await cluster.stop(signal);
          const files = await readdir(cluster.dataOf(1));
          expect(files.filter((name) => name.endsWith('.segment'))).to.have.length.above(1);

          await expectRestorable(backup, engine, join(directory.path, 'from the release'), contents);
          await cluster.start(current);
          await goOnLiving(cluster, contents);
        });
      }
    }

    it(`opens in synod dev: ${commit}`, async () => {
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
      await inDev(new Software(await builtRelease(commit)), 'release');
      await inDev(current, 'current');
      await inDev(current, 'restarted');
    });
  }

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
    await started.untilUpgraded(5);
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
