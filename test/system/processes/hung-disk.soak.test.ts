import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { failure, put, range } from '../../api/etcd/etcd-client.js';
import { TestProcess } from '../../support/process.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { runCommand } from './command.js';
import { engineOfRun, otherEngine } from './engines.js';
import { flaggedCluster, ids, type FlaggedCluster } from './flagged-cluster.js';
import { HangFiles } from './hang-files.js';
import { temporaryDirectory } from './temporary-directory.js';

const value = 'v'.repeat(500_000);
const memoryLimitBytes = 512 * 2 ** 20;

describe('replicas whose writes and syncs block', function () {
  this.timeout(3 * hangLimitMs);
  let directory: Awaited<ReturnType<typeof temporaryDirectory>>;
  let cluster: FlaggedCluster;
  let shim: HangFiles;
  const pathOf = (name: string) => join(directory.path, name);
  const hang = (prefix: string) => shim.hang(prefix);
  const heal = () => shim.heal();
  const page = (id: number, path: string) => fetch(`http://${cluster.addresses[id - 1]!}${path}`);
  const status = async () => (await runCommand(['status', '--endpoints', cluster.addresses.join()])).stdout;
  const logged = (id: number, event: string) =>
    until(event, hangLimitMs, () => cluster.logOf(id).includes(event) || undefined);

  async function metric(id: number, name: string): Promise<number> {
    const text = await (await page(id, '/metrics')).text();
    return Number(new RegExp(`^${name} (.*)`, 'm').exec(text)?.[1]);
  }

  async function anonymousBytes(id: number): Promise<number> {
    const memory = await readFile(`/proc/${cluster.pidOf(id)}/status`, 'utf8');
    return 1024 * Number(/RssAnon:\s*(\d+)/.exec(memory)?.[1]);
  }

  async function start(flags: readonly string[]): Promise<void> {
    cluster = await flaggedCluster([...flags, '--election-timeout', '500ms'], {
      ...shim.environment,
      NODE_OPTIONS: '--max-old-space-size=256',
    });
    await cluster.start();
  }

  /** A change of the leader can fail a write on a busy machine. */
  async function write(id: number, count: number): Promise<void> {
    for (let index = 0; index < count; index += 1)
      await until('a write succeeds', hangLimitMs, async () => {
        const outcome = await failure(cluster.client(id).put(put(`key/${index % 100}`, value)));
        return outcome === 'no error' || undefined;
      });
  }

  async function terminate(id: number): Promise<void> {
    process.kill(cluster.pidOf(id), 'SIGTERM');
    expect((await cluster.exitOf(id)).exit).to.be.oneOf([0, 'SIGKILL']);
  }

  before(async () => {
    directory = await temporaryDirectory();
    shim = new HangFiles(directory.path);
  });
  afterEach(async () => {
    await cluster.close();
    await heal();
  });
  after(() => directory.remove());

  // The log and the state file are written by different threads. sim/timing/hung-disks combines each file with each engine.
  for (const [engine, files] of [
    [engineOfRun, ''],
    [otherEngine, 'state-'],
  ] as const)
    it(`${engine} reports that the files ${files}* hang, recovers, and exits`, async () => {
      await start(['--engine', engine]);
      await write(1, 80);
      for (const id of ids) await logged(id, 'state-file-created');
      const leads = await Promise.all(ids.map((id) => metric(id, 'etcd_server_is_leader')));
      const hung = Math.max(1, leads.indexOf(1) + 1);
      const healthy = (hung % 3) + 1;
      const prefix = `${cluster.path}/${hung}/${files}`;

      await hang(prefix);
      // This is more than the memory of the replica could hold.
      await write(healthy, 1200);
      expect(await anonymousBytes(hung)).to.be.below(memoryLimitBytes);
      await logged(hung, 'disk-hangs');
      const readiness = await page(hung, '/readyz');
      expect(readiness.status).to.equal(503);
      expect(await readiness.text()).to.include('the disk hangs');
      expect(await metric(hung, 'synod_disk_hanging')).to.equal(1);
      expect(await status())
        .to.include('cannot tolerate')
        .and.include(`Replica ${hung}: the disk hangs`);
      if (engine === 'omnipaxos') expect(await metric(hung, 'etcd_server_is_leader')).to.equal(0);

      await heal();
      await logged(hung, 'disk-responds');
      await cluster.untilServing(hung);
      expect((await cluster.client(hung).range(range('key/99'))).count).to.equal(1n);

      await hang(prefix);
      await write(healthy, 50);
      await terminate(hung);
    });

  it('keep serving while the backup directory hangs, report it, recover, and exit', async () => {
    await hang(pathOf('backups'));
    await start(['--backup-dir', pathOf('backups'), '--backup-interval', '1s']);
    await logged(1, 'backup-hangs');
    await write(1, 1);
    expect((await page(1, '/readyz')).status).to.equal(200);
    expect(await metric(1, 'synod_backup_hanging')).to.equal(1);
    expect(await status())
      .to.include('can tolerate one')
      .and.include('the backup directory hangs');
    await terminate(3);
    await heal();
    await logged(1, 'backup-saved');
    await logged(1, 'backup-responds');
  });
});

describe('an embedded replica whose backup directory hangs', function () {
  this.timeout(3 * hangLimitMs);

  it('can be closed, and started again', async () => {
    const program = `
      import { startReplica } from ${JSON.stringify(import.meta.resolve('../../../src/index.js'))};
      const options = { dataDirectory: process.argv[1] + '/data', backups: { directory: process.argv[1] + '/backups' } };
      await (await startReplica(options)).close();
      await startReplica(options);
      console.log('started again');
    `;
    const directory = await temporaryDirectory();
    const shim = new HangFiles(directory.path);
    await shim.hang(join(directory.path, 'backups'), ['list']);
    const words = [process.execPath, '--input-type=module', '--eval', program, directory.path];
    const embedding = new TestProcess(words, shim.environment);
    try {
      await until(
        'it starts again',
        hangLimitMs,
        () => embedding.stdout.includes('started again') || undefined,
      );
    } finally {
      await embedding.stop();
      await directory.remove();
    }
  });
});
