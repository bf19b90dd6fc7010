import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { mkdir, readdir, rm, stat, truncate, utimes, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { peerAddressOf } from '../../../../src/server/addresses.js';
import { put, range } from '../../../api/etcd/etcd-client.js';
import { linesIn } from '../../../system/linux/docs/pages.js';
import { commandPath } from '../../../system/processes/command.js';
import { flaggedCluster, ids, type FlaggedCluster } from '../../../system/processes/flagged-cluster.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';

const page = 'docs/operate/backup-to-s3.md';
const credentials = { accessKey: 'synod', secretKey: 'a secret for this test' };

/** Runs in a network namespace of its own, because the S3 server has many fixed ports: `make apps`. */
for (const version of ['oldest', 'newest'])
  describe(`the guide to backups in a bucket, with the ${version} rclone`, function () {
    this.timeout(5 * hangLimitMs);
    let directory: TemporaryDirectory;
    let clusters: FlaggedCluster[] = [];
    const path = (...names: string[]) => join(directory.path, ...names);

    /** Runs a line in the home directory of a machine, and returns its output. */
    async function shell(machine: string, line: string): Promise<string> {
      const environment = {
        PATH: `${resolve('build/apps/bucket', version, 'bin')}:${process.env['PATH']}`,
        HOME: path(machine),
        AWS_ACCESS_KEY_ID: credentials.accessKey,
        AWS_SECRET_ACCESS_KEY: credentials.secretKey,
      };
      const script = `synod() { '${process.execPath}' '${commandPath}' "$@"; }; ${line}`;
      const child = new TestProcess(['sh', '-ec', script], environment, { directory: path(machine) });
      const { exit, stdout } = await child.exited;
      expect(exit, `${line}\n${child.output}`).to.equal(0);
      return stdout;
    }

    async function setUp(machine: string): Promise<void> {
      await mkdir(path(machine));
      await writeFile(path(machine, 'passphrase'), 'the same on all machines, and long enough\n');
      for (const line of linesIn(page, 'Set up'))
        await shell(machine, line.replace('https://s3.example.com', 'http://127.0.0.1:8333'));
    }

    const copy = () => shell('old', linesIn(page, 'Copy')[0]!.replace('/var/backups/synod', './backups'));

    beforeEach(async () => {
      directory = await temporaryDirectory();
      const identities = [{ name: 'synod', credentials: [credentials], actions: ['Admin'] }];
      await writeFile(path('s3.json'), JSON.stringify({ identities }));
      await mkdir(path('s3'));
      const flags = `-ip=127.0.0.1 -dir=${path('s3')} -master.volumeSizeLimitMB=256 -volume.max=20 -s3 -s3.config=${path('s3.json')}`;
      const server = new TestProcess(['build/apps/bucket/newest/bin/weed', 'server', ...flags.split(' ')]);
      await setUp('old');
      const create = 'rclone mkdir bucket,no_check_bucket=false:synod-backups --low-level-retries 1';
      await server.until('it has a bucket', () => shell('old', create).then(() => true));
    });

    afterEach(async () => {
      for (const cluster of clusters) await cluster.close();
      clusters = [];
      await stopProcesses();
      await directory.remove();
    });

    it('restores a moment after the loss of all machines, from copies that were made under writes', async () => {
      const backups = ['--backup-dir', path('old', 'backups'), '--backup-archive', '--backup-interval', '5s'];
      const old = await flaggedCluster([]);
      const restored = await flaggedCluster([]);
      clusters = [old, restored];
      await mkdir(path('old', 'backups'), { mode: 0o700 });
      await Promise.all([old.start([1], backups), old.start([2, 3])]);
      let count = 0;
      const load = { isOn: true };
      const write = async () => {
        for (; load.isOn; count += 1)
          await old.client(2).put(put(`plain/${count}`, randomBytes(4000).toString('hex')));
      };
      const copyAroundMistake = async () => {
        for (const endMs = Date.now() + 12_000; Date.now() < endMs;) await copy();
        await old.client(2).put(put('color', 'green'));
        await sleep(1000);
        const time = new Date().toISOString();
        await sleep(1000);
        await old.client(2).put(put('color', 'red'));
        await sleep(1000);
        await copy();
        return time;
      };
      const [moment] = await Promise.all([copyAroundMistake().finally(() => (load.isOn = false)), write()]);
      const last = (await old.client(2).range(range('color'))).kvs[0]!.modRevision;
      const keysOf = async (cluster: FlaggedCluster, revision = 0n) =>
        (
          await cluster
            .client(2)
            .range({ ...range('plain/'), rangeEnd: Buffer.from('plain0'), revision, keysOnly: true })
        ).count;
      const countBeforeMistake = await keysOf(old, last);
      await old.kill();

      const listing = () => shell('old', 'rclone lsf --format ps bucket:synod-backups');
      const stored = await listing();
      expect(stored, 'the names are encrypted')
        .to.match(/^\w+;\d+$/m)
        .and.not.include('synod');
      const [archive] = (await readdir(path('old', 'backups')))
        .filter((name) => name.endsWith('.revisions'))
        .sort();
      const file = path('old', 'backups', archive!);
      const { mtimeMs } = await stat(file);
      for (const name of await readdir(path('old', 'backups')))
        if (name !== archive) await rm(path('old', 'backups', name));
      await truncate(file, 10);
      await utimes(file, new Date(), new Date(mtimeMs - 60_000));
      await copy();
      expect(await listing(), 'an older copy of a file replaces nothing').to.equal(stored);
      await rm(file);
      await copy();
      expect(await listing(), 'an emptied directory deletes nothing').to.equal(stored);

      await setUp('new');
      const [download, list, restore, upload] = linesIn(page, 'Restore') as [string, string, string, string];
      await shell('new', `${download}; ${list}`);
      const peers = restored.addresses.map((address, index) => `${index + 1}=${peerAddressOf(address)}`);
      for (const id of ids)
        await shell(
          'new',
          restore
            .replace('2026-12-30 14:05', moment)
            .replace(
              /--data-dir.*/,
              `--data-dir ${join(restored.path, String(id))} --id ${id} --peers ${peers.join()}`,
            ),
        );
      await shell('new', upload);
      expect(await shell('old', 'rclone lsf backups:')).to.include('restored-');
      await restored.start();
      expect(String((await restored.client(3).range(range('color'))).kvs[0]!.value)).to.equal('green');
      expect(Number(await keysOf(restored))).to.be.within(100, Number(countBeforeMistake));
    });
  });
