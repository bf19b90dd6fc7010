import { expect } from 'chai';
import { cp, readdir, readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { listFiles, suffixes } from '../../../src/backup/archive/names.js';
import { exitCodes } from '../../../src/cli/errors.js';
import { put } from '../../api/etcd/etcd-client.js';
import { etcdAt, eventually } from '../../api/shards/three-groups.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { Groups } from '../../support/groups.js';
import { runClient } from '../../support/run-client.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { archivedThrough, restore } from './archived-cluster.js';

async function flipBitIn(path: string, text: string): Promise<void> {
  const bytes = await readFile(path);
  expect(bytes.includes(text)).to.equal(true);
  bytes[bytes.indexOf(text)]! ^= 1;
  await writeFile(path, bytes);
}

describe('a backup directory that lacks the latest revisions', () => {
  let directory: TemporaryDirectory;
  let original: string;
  let copies = 0;

  /** Has two backups. The key `early` precedes the second, and `middle` and `late` follow it. */
  before(async () => {
    directory = await temporaryDirectory();
    original = join(directory.path, 'backups');
    let intervalMs = 3_600_000;
    const optionsOf = () => ({ backups: { directory: original, archive: true, intervalMs, keep: 100 } });
    await Groups.with({ groups: 1, optionsOf }, async (groups) => {
      const write = async (key: string) =>
        archivedThrough(original, (await etcdAt(groups)(1).put(put(key, 'x'))).header!.revision);
      const restart = async (withIntervalMs: number) => {
        await groups.stop(1);
        intervalMs = withIntervalMs;
        await groups.start(1);
      };
      await archivedThrough(original, 1);
      await write('early');
      await restart(1000);
      await eventually(
        'a second backup',
        async () => (await listFiles(original, suffixes.backup)).length > 1,
      );
      await restart(3_600_000);
      await write('middle');
      await write('late');
    });
  });
  after(() => directory.remove());

  async function copy() {
    const path = join(directory.path, `copy-${(copies += 1)}`);
    await cp(original, path, { recursive: true });
    const files = (await listFiles(path, suffixes.revisions)).map((file) => file.path);
    const contents = await Promise.all(files.map((file) => readFile(file)));
    const fileWith = (key: string) => files[contents.findIndex((bytes) => bytes.includes(key))]!;
    return { path, fileWith };
  }

  const damages: Record<string, (file: string) => Promise<void>> = {
    'a flipped bit': (file) => flipBitIn(file, 'late'),
    'a cut': async (file) => truncate(file, (await readFile(file)).indexOf('late')),
    'the loss of all content': (file) => truncate(file),
  };
  for (const [name, damage] of Object.entries(damages))
    it(`fails each check and --at latest after ${name} in the last file, and names what is left`, async () => {
      const { path, fileWith } = await copy();
      await damage(fileWith('late'));
      const names = await readdir(directory.path);
      const latest = await restore(directory.path, path, '--at', 'latest');
      const checks = await Promise.all(
        ['list', 'verify'].map((verb) => runCommandLine(['backup', verb, path])),
      );
      expect([latest, ...checks].map(({ exitCode }) => exitCode)).to.deep.equal([74, 74, 74]);
      expect(await readdir(directory.path)).to.deep.equal(names);

      const [, flag = '', value = ''] = /replace --at latest by (\S+) '?([^'\n]+)'?\n/.exec(latest.stderr)!;
      const rest = await restore(directory.path, path, flag, value);
      expect([rest.exitCode, rest.field('keys')]).to.deep.equal([0, name.includes('all') ? '1' : '2']);
    });

  it('restores the latest moment despite damage before its backup', async () => {
    const { path, fileWith } = await copy();
    await flipBitIn(fileWith('early'), 'early');
    await truncate((await listFiles(path, suffixes.backup))[0]!.path, 100);
    const latest = await restore(directory.path, path, '--at', 'latest');
    expect([latest.exitCode, latest.field('keys')]).to.deep.equal([0, '3']);
  });

  it('accepts the cut file of a replica that has stopped, once another one has archived later', () => {
    const archive = join(directory.path, 'shared');
    const optionsOf = () => ({ backups: { directory: archive, archive: true } });
    return Groups.with({ groups: 1, replicas: 3, optionsOf }, async (groups) => {
      const lastFile = async () =>
        (await listFiles(archive, suffixes.revisions)).findLast(({ owner }) => owner.endsWith('-3-'))?.path;
      await archivedThrough(archive, (await etcdAt(groups)(1).put(put('early', 'x'))).header!.revision);
      await eventually('replica 3 has archived', async () => {
        const path = await lastFile();
        return path !== undefined && (await listFiles(archive, suffixes.backup)).length === 3;
      });
      await groups.stop(1, groups.replicas(1).slice(2));
      const cut = (await lastFile())!;
      await truncate(cut, (await readFile(cut)).length - 3);
      await sleep(1500);
      await archivedThrough(archive, (await etcdAt(groups)(1).put(put('late', 'x'))).header!.revision);
      const latest = await restore(directory.path, archive, '--at', 'latest');
      expect([latest.exitCode, latest.field('keys')], latest.stderr).to.deep.equal([0, '2']);
      for (const verb of ['list', 'verify'])
        expect((await runCommandLine(['backup', verb, archive])).exitCode).to.equal(0);
    });
  });

  it('is behind the cluster once the archive has stopped, unless --max-age allows that', () => {
    const archive = join(directory.path, 'stopped');
    let isOn = true;
    const optionsOf = () => (isOn ? { backups: { directory: archive, archive: true } } : {});
    return Groups.with({ groups: 1, optionsOf }, async (groups) => {
      const verify = async (...words: string[]) => {
        const { exitCode, stdout } = await runClient(['backup', 'verify', archive, '--json', ...words]);
        return { exitCode, ...(JSON.parse(stdout) as object) };
      };
      const live = ['--endpoints', groups.endpoints(1).join()];
      await archivedThrough(archive, 1);
      await groups.stop(1);
      isOn = false;
      await groups.start(1);
      expect(await verify(...live)).to.include({ exitCode: 0, verdict: 'equal' });
      await etcdAt(groups)(1).put(put('not archived', ''));
      const behind = { exitCode: exitCodes.violated, verdict: 'behind' };
      expect(await verify(...live)).to.include({ ...behind, revision: 1, clusterRevision: 2 });
      expect(await verify(...live, '--max-age', '1h')).to.include({ exitCode: 0, verdict: 'equal' });
      expect(await verify('--max-age', '1ms')).to.include(behind);
    });
  });
});
