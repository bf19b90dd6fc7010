import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { appendFile, cp, mkdir, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { peerAddressOf } from '../../../../src/server/addresses.js';
import { put, range } from '../../../api/etcd/etcd-client.js';
import { archivedThrough } from '../../../backup/archive/archived-cluster.js';
import { linesIn } from '../../../system/linux/docs/pages.js';
import { commandPath } from '../../../system/processes/command.js';
import { flaggedCluster, ids, type FlaggedCluster } from '../../../system/processes/flagged-cluster.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { inTurn } from '../../../support/in-turn.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { until } from '../../../support/until.js';

const page = 'docs/operate/backup-to-s3.md';
const passphrase = 'the same on all machines, and long enough';
const credentials = { accessKey: 'synod', secretKey: 'a secret for this test' };

/** Runs in a network namespace of its own, because the S3 server has many fixed ports. */
for (const version of inTurn(['oldest', 'newest']))
  describe(`the guide to backups in a bucket, with the ${version} rclone`, function () {
    this.timeout(5 * hangLimitMs);
    let directory: TemporaryDirectory;
    let serverDirectory: TemporaryDirectory;
    let server: TestProcess;
    let clusters: FlaggedCluster[] = [];
    const path = (...names: string[]) => join(directory.path, ...names);

    /** Runs a line in the home directory of a machine, which stands for its root too. */
    function run(machine: string, line: string): TestProcess {
      const environment = {
        PATH: `${path(machine, 'bin')}:${resolve('build/apps/bucket', version, 'bin')}:${process.env['PATH']}`,
        HOME: path(machine),
        SYNOD_S3_CONFIG: path(machine, 'etc/s3.conf'),
      };
      const script = `synod() { '${process.execPath}' '${commandPath}' "$@"; }; ${line}`;
      return new TestProcess(['sh', '-ec', script], environment, { directory: path(machine) });
    }

    async function shell(machine: string, line: string): Promise<string> {
      const child = run(machine, line);
      const { exit, stdout } = await child.exited;
      expect(exit, `${line}\n${child.output}`).to.equal(0);
      return stdout;
    }

    async function setUp(machine: string): Promise<void> {
      for (const folder of ['bin', 'etc']) await mkdir(path(machine, folder), { recursive: true });
      await cp('deploy/s3', path(machine, 'deploy/s3'), { recursive: true });
      await writeFile(path(machine, 'passphrase'), `${passphrase}\n`);
      const settings = (await readFile('deploy/s3/s3.conf', 'utf8'))
        .replace('https://s3.example.com', 'http://127.0.0.1:8333')
        .replace('/etc/synod', path(machine, 'etc'))
        .replace("KEY_ID=''", `KEY_ID='${credentials.accessKey}'`)
        .replace("ACCESS_KEY=''", `ACCESS_KEY='${credentials.secretKey}'`);
      await writeFile(path(machine, 'deploy/s3/s3.conf'), settings);
      for (const line of linesIn(page, 'Set up'))
        await shell(
          machine,
          line.replace('--owner synod', '').replace('/usr/local/', '').replace('/etc/synod', 'etc'),
        );
    }

    const copyLine = linesIn(page, 'Copy')[0]!.replace('/var/backups/synod', 'backups');
    const copy = () => shell('old', copyLine);
    const rclone = (words: string) => shell('old', `set -a; . etc/s3.conf; rclone ${words}`);
    const listing = () => rclone('lsf --format pst :s3:synod-backups');

    async function expectRefusal(line: string, reason: string): Promise<void> {
      const before = await listing();
      const { exit, stderr } = await run('old', line).exited;
      expect([exit, await listing()], stderr).to.deep.equal([1, before]);
      expect(stderr).to.include(reason);
    }

    /** The script does not read the format of the files. */
    async function save(...names: string[]): Promise<void> {
      await mkdir(path('old', 'backups'), { recursive: true });
      for (const name of names) await writeFile(path('old', 'backups', name), randomBytes(10_000));
    }

    const nameAt = (hour: number, suffix: string, replica = 1) =>
      `synod-c-${replica}-2027-01-05T0${hour}0000.000Z.${suffix}`;

    before(async () => {
      serverDirectory = await temporaryDirectory();
      const config = join(serverDirectory.path, 's3.json');
      const identities = [{ name: 'synod', credentials: [credentials], actions: ['Admin'] }];
      await writeFile(config, JSON.stringify({ identities }));
      const flags = `-ip=127.0.0.1 -dir=${serverDirectory.path} -master.volumeSizeLimitMB=256 -volume.max=20 -s3 -s3.config=${config}`;
      server = new TestProcess(['build/apps/bucket/newest/bin/weed', 'server', ...flags.split(' ')]);
    });

    after(async () => {
      await stopProcesses();
      await serverDirectory.remove();
    });

    beforeEach(async () => {
      directory = await temporaryDirectory();
      await setUp('old');
      const create = 'mkdir :s3:synod-backups --low-level-retries 1';
      await server.until('it has a bucket', () => rclone(create).then(() => true));
      await rclone('delete :s3:synod-backups');
    });

    afterEach(async () => {
      for (const cluster of clusters) await cluster.close();
      clusters = [];
      await directory.remove();
    });

    it('refuses a passphrase that is missing, empty, or not that of the bucket', async () => {
      await save(nameAt(1, 'db'));
      const file = path('old', 'etc/s3.passphrase');
      await rm(file);
      await expectRefusal(copyLine, 'cannot read the passphrase');
      for (const [text, reason] of [
        ['\n', 'is empty'],
        ['two\nlines', 'only one line'],
      ] as const) {
        await writeFile(file, text);
        await expectRefusal(copyLine, reason);
      }
      await writeFile(file, passphrase);
      await expectRefusal('synod-s3 download downloaded', 'has no backup');
      await copy();
      await writeFile(file, 'another');
      await expectRefusal(copyLine, 'decrypts no backup');
      await expectRefusal('synod-s3 download downloaded', 'decrypts no backup');
    });

    it('lengthens a file in the bucket, and refuses an older copy of the directory, or an empty one', async () => {
      const file = path('old', 'backups', nameAt(1, 'revisions'));
      await save(nameAt(1, 'db'), nameAt(1, 'revisions'));
      await copy();
      await appendFile(file, randomBytes(10_000));
      await copy();
      const whole = await readFile(file);
      await truncate(file, 10_000);
      await expectRefusal(copyLine, 'lacks data that the bucket has');
      await appendFile(file, randomBytes(20_000));
      await expectRefusal(copyLine, 'lacks data that the bucket has');
      await shell('old', 'rm backups/*');
      await expectRefusal(copyLine, 'has no backup');
      await shell('old', 'synod-s3 download downloaded');
      expect(whole.equals(await readFile(path('old', 'downloaded', nameAt(1, 'revisions'))))).to.equal(true);
      await expectRefusal('synod-s3 download downloaded', 'does not exist yet');
    });

    it('deletes the oldest backups of its own replica, each together with its revisions', async () => {
      const oldest = [nameAt(1, 'db'), nameAt(1, 'revisions'), nameAt(2, 'revisions')];
      const kept = [nameAt(3, 'db'), nameAt(3, 'revisions'), nameAt(4, 'revisions')];
      const others = [nameAt(1, 'db', 2), nameAt(2, 'db', 2), nameAt(3, 'db', 2), 'restored-1'];
      // The clock was set back before these.
      const newest = [nameAt(0, '1.db'), nameAt(0, '1.revisions')];
      await appendFile(path('old', 'etc/s3.conf'), 'KEEP=2\n');
      await save(...oldest, ...kept, ...others);
      await copy();
      await shell('old', 'rm backups/*');
      await save(...newest);
      await copy();
      await shell('old', 'synod-s3 download downloaded');
      expect(await readdir(path('old', 'downloaded'))).to.have.members([...kept, ...others, ...newest]);
    });

    it('writes what a plain crypt remote of rclone reads, and has valid units', async () => {
      await save(nameAt(1, 'db'));
      await copy();
      await rclone(
        'config create plain crypt remote=:s3:synod-backups password="$(cat passphrase)" --obscure',
      );
      expect(await rclone('lsf plain:')).to.equal(`${nameAt(1, 'db')}\n`);
      await shell('old', 'sed -i "s|^ExecStart=|&$PWD/bin/|" deploy/s3/synod-s3.service');
      expect(await shell('old', 'systemd-analyze verify deploy/s3/synod-s3.* 2>&1')).to.equal('');
    });

    it('restores a moment after the loss of all machines, from copies that were made under writes', async () => {
      const backups = ['--backup-dir', path('old', 'backups'), '--backup-archive', '--backup-interval', '5s'];
      const old = await flaggedCluster([]);
      const restored = await flaggedCluster([]);
      clusters = [old, restored];
      await mkdir(path('old', 'backups'), { mode: 0o700 });
      await Promise.all([old.start([1], backups), old.start([2, 3])]);
      await archivedThrough(path('old', 'backups'), 1);
      let count = 0;
      const load = { isOn: true };
      const write = async () => {
        for (; load.isOn; count += 1) {
          await old.client(2).put(put(`plain/${count}`, randomBytes(4000).toString('hex')));
          await sleep(20);
        }
      };
      const copyAroundMistake = async () => {
        const backupCount = async () =>
          (await readdir(path('old', 'backups'))).filter((name) => name.endsWith('.db')).length;
        await until('the copies have met 100 writes and two further backups', hangLimitMs, async () => {
          await copy();
          return (count >= 100 && (await backupCount()) >= 3) || undefined;
        });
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

      expect(await listing(), 'the names are encrypted')
        .to.match(/^\w+;\d+;/m)
        .and.not.include('synod');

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
      expect(await shell('old', 'synod-s3 download again; ls again')).to.include('restored-');
      await restored.start();
      expect(String((await restored.client(3).range(range('color'))).kvs[0]!.value)).to.equal('green');
      expect(Number(await keysOf(restored))).to.be.within(100, Number(countBeforeMistake));
    });
  });
