import { expect } from 'chai';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { valueLimitBytes } from '../../../src/state/limits.js';
import type { ReachableStatus } from '../../../src/status/report.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { rejection } from '../../support/rejection.js';
import { MixedCluster } from './cluster.js';
import {
  expectContents,
  limits,
  numberedEntries,
  putAll,
  revokeLease,
  valueFor,
  writeTexts,
  writeVersions,
  type Contents,
} from './contents.js';
import type { Release } from './releases.js';
import { builtSoftware, current, type AnyClerk, type Software } from './software.js';

/** Stages in the life of a cluster, each of which any release can run. */

/** Replicas compare their states, and so can truncate their logs, after 64 slots with 4 MiB. */
const filler = 'f'.repeat(100_000);

export async function withClerk(
  cluster: MixedCluster,
  software: Software,
  use: (clerk: AnyClerk) => Promise<void>,
) {
  const clerk = await software.clerk(cluster.endpoints);
  try {
    await cluster.watching(use(clerk));
  } finally {
    await clerk.close();
  }
}

/**
 * Fills the log until the condition holds for all running replicas. The writes are appends to a full value, which the store refuses:
 * others would grow the history as fast as the log, and replicas put off a snapshot for as long as that lasts.
 */
export function writeUntil(
  cluster: MixedCluster,
  software: Software,
  contents: Contents,
  holds: (status: ReachableStatus) => boolean,
): Promise<void> {
  return withClerk(cluster, software, async (clerk) => {
    if (!('full' in contents.values))
      await putAll(clerk, contents, [['full', valueFor('full', valueLimitBytes)]]);
    await cluster.untilStatus(holds.toString(), async (all) => {
      if (all.every(holds)) return true;
      for (let count = 0; count < 16; count += 1) {
        const { message } = await rejection(clerk.append('full', filler, limits), Error);
        expect(message).to.include(`the limit is ${valueLimitBytes}`);
      }
      return false;
    });
  });
}

export async function lastApplied(cluster: MixedCluster): Promise<number> {
  const all = await cluster.untilStatus('the replicas respond', () => true);
  return Math.max(...all.map(({ applied }) => applied ?? -1));
}

/** Writes until each replica has a snapshot of everything that was written before. */
export async function writeSnapshots(cluster: MixedCluster, software: Software, contents: Contents) {
  const slot = await lastApplied(cluster);
  await writeUntil(cluster, software, contents, ({ storage }) => (storage?.snapshotThrough ?? -1) >= slot);
}

/** Runs a cluster on a release, after a kill of all members. It writes keys and, where it can, a history and a lease. */
export async function runOn(cluster: MixedCluster, release: Release, contents: Contents): Promise<Software> {
  const software = await builtSoftware(release);
  await cluster.stop('SIGKILL');
  await cluster.start(software);
  // Earlier releases raise the version without a wait.
  if (release.stateVersion >= 18)
    await software.run('finish-upgrade', '--timeout', '2m', '--endpoints', cluster.endpoints.join());
  await cluster.untilStateVersion(release.stateVersion);
  await withClerk(cluster, software, async (clerk) => {
    await putAll(clerk, contents, numberedEntries(release.name, 20, 100));
    await clerk.append('releases', `${release.name},`, limits);
    contents.values['releases'] = `${contents.values['releases'] ?? ''}${release.name},`;
  });
  if (release.stateVersion > 1 && contents.lease === undefined)
    await writeVersions(cluster.endpointOf(1), contents);
  return software;
}

/** Starts a new cluster, and leaves it running with snapshots, a log after them, and all kinds of state that `software` has. */
export async function createCluster(cluster: MixedCluster, software: Software): Promise<Contents> {
  const contents: Contents = { values: {} };
  await cluster.start(software);
  const stateVersion = await cluster.stateVersion();
  await withClerk(cluster, software, (clerk) => writeTexts(clerk, contents));
  if (stateVersion > 1) await writeVersions(cluster.endpointOf(1), contents);
  // The digests cover the counters, so a release that counted differently could not open the files.
  if (stateVersion >= 15)
    await software.run(
      'quota',
      'set',
      'key/',
      '--bytes',
      '1GiB',
      ...(stateVersion >= 16 ? ['--headroom', '1MiB'] : []),
      '--timeout',
      '2m',
      '--endpoints',
      cluster.endpointOf(1),
    );
  if (stateVersion > 1) {
    await cluster.start(software, [4]);
    await software.run('member', 'replace', '3', '--timeout', '2m', '--endpoints', cluster.endpointOf(1));
    await cluster.stop('SIGKILL', [3]);
    cluster.ids = [1, 2, 4];
  }
  await writeSnapshots(cluster, software, contents);
  await withClerk(cluster, software, async (clerk) => {
    await putAll(clerk, contents, numberedEntries('after the snapshot', 50, 1000));
    await clerk.append('key/7', ' appended', limits);
    contents.values['key/7'] = `${contents.values['key/7']} appended`;
  });
  return contents;
}

/** Stops a replica until its peers have truncated the log that it needs, and starts it with `software`. */
export async function catchUpBySnapshot(
  cluster: MixedCluster,
  id: number,
  software: Software,
  contents: Contents,
): Promise<void> {
  await cluster.stop('SIGKILL', [id]);
  const slot = (await lastApplied(cluster)) + 64;
  await writeUntil(cluster, software, contents, ({ floor }) => floor > slot);
  // A peer with a backlog would send that instead.
  for (const directory of cluster.ids.map((peer) => cluster.dataOf(peer)))
    for (const name of await readdir(directory))
      if (name.startsWith('backlog-')) await rm(join(directory, name), { force: true });
  await cluster.start(software, [id]);
  await cluster.until('a snapshot is installed', () =>
    cluster.processOf(id).stderr.includes('snapshot-installed'),
  );
}

/** Restores a backup into a new cluster of the current release, which must have the contents and accept writes. */
export async function expectRestorable(backup: string, engine: string, path: string, saved: Contents) {
  const contents = structuredClone(saved);
  const cluster = await MixedCluster.at(path, engine);
  try {
    for (const id of cluster.ids) {
      const place = ['--id', String(id), '--peers', cluster.peers, '--data-dir', cluster.dataOf(id)];
      const { exitCode, stderr } = await runCommandLine([
        'snapshot',
        'restore',
        backup,
        '--engine',
        engine,
        // The contents include the revision and the history.
        ...['--bump-revision', '0'],
        ...place,
      ]);
      expect(exitCode, stderr).to.equal(0);
    }
    await cluster.start(current);
    await writeSnapshots(cluster, current, contents);
    await revokeLease(cluster.endpointOf(1), contents);
    await expectContents(cluster, current, contents);
  } finally {
    await cluster.stop('SIGKILL');
  }
}

/** Takes a running cluster of the current release through writes, snapshots, restarts, a catch-up, a backup and a restore. */
export async function goOnLiving(cluster: MixedCluster, contents: Contents): Promise<void> {
  await catchUpAndRestart(cluster, contents);
  await saveAndRestore(cluster, contents);
}

export async function catchUpAndRestart(cluster: MixedCluster, contents: Contents): Promise<void> {
  await cluster.finishUpgrade();
  await expectContents(cluster, current, contents);

  // Half of the old keys are superseded, so that a snapshot has old versions in both of its sections.
  const updates = numberedEntries('key', 600, 100);
  await withClerk(cluster, current, (clerk) => putAll(clerk, contents, updates));
  await catchUpBySnapshot(cluster, cluster.ids.at(-1)!, current, contents);
  await expectContents(cluster, current, contents);

  await cluster.stop('SIGKILL');
  await cluster.start(current);
  await expectContents(cluster, current, contents);
  await cluster.untilDigestsAgree();
}

export async function saveAndRestore(cluster: MixedCluster, contents: Contents): Promise<void> {
  const backup = join(cluster.path, 'current.synod');
  const saved = await runCommandLine([
    'snapshot',
    'save',
    backup,
    '--timeout',
    '2m',
    '--endpoints',
    cluster.endpoints.join(),
  ]);
  expect(saved.exitCode, saved.stderr).to.equal(0);
  await expectRestorable(backup, cluster.engine, join(cluster.path, 'restored'), contents);
}
