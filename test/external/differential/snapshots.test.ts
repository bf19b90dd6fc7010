import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { copyFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { put } from '../../api/etcd/etcd-client.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { runCommand } from '../../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { etcdMembers, programOf, runProgram, type Product } from '../../support/etcd-members.js';
import { stopProcesses } from '../../support/process.js';
import { loggedIn, passwordOf } from '../../support/users.js';
import { contentOf, fill } from './contents.js';
import { etcdctl } from './servers.js';

describe('snapshots pass between etcd and Synod', () => {
  let directory: TemporaryDirectory;
  let count = 0;
  let original: { file: string; database: string; content: unknown };
  const newPath = () => join(directory.path, String((count += 1)));

  async function start(product: Product, file?: string, ...flags: string[]) {
    const cluster = await etcdMembers(product, newPath(), 1, ['--bcrypt-cost=4']);
    if (file !== undefined) await cluster.restore(file, ...flags);
    await cluster.start();
    return cluster;
  }
  async function save(address: string) {
    const file = newPath();
    await etcdctl(address, `--user root:${passwordOf('root')} snapshot save ${file}`);
    return file;
  }
  const restore = (file: string, target = newPath()) =>
    runCommand(['snapshot', 'restore', file, '--data-dir', target, '--replicas', '1', '--json']);
  const restoredRevision = async (file: string) =>
    (JSON.parse((await restore(file)).stdout) as { revision: number }).revision;

  before(async () => {
    directory = await temporaryDirectory();
    const etcd = await start('etcd');
    await fill(etcd.address);
    original = {
      file: await save(etcd.address),
      database: join(etcd.directoryOf(0), 'member/snap/db'),
      content: await contentOf(etcd.address),
    };
    await etcd.stop('SIGTERM');
  });
  afterEach(stopProcesses);
  after(() => directory.remove());

  it('there and back, with history, leases and users; `synod snapshot restore` bumps the files of both', async () => {
    const synod = await start('synod', original.file);
    expect(await contentOf(synod.address)).to.deep.equal(original.content);
    await (
      await loggedIn(synod.address, 'shop')
    )(KVService.put, put('shop/a', 'from Synod'));
    const backup = await save(synod.address);
    const etcd = await start('etcd', backup);
    expect(await contentOf(etcd.address)).to.deep.equal(await contentOf(synod.address));
    const asRoot = await loggedIn(etcd.address, 'root');
    await asRoot(KVService.put, put('shop/a', 'from etcd'));
    await asRoot(KVService.compact, { revision: 42n, physical: true });
    expect(await Promise.all([backup, await save(etcd.address)].map(restoredRevision))).to.deep.equal([
      1024e9 + 41,
      1024e9 + 42,
    ]);
    for (const [file, format] of [
      [original.file, 'json'],
      [backup, 'simple'],
    ] as const) {
      const status = (product: Product) =>
        runProgram([...programOf(product, 'etcdutl'), '-w', format, 'snapshot', 'status', file]);
      expect(await status('synod')).to.equal(await status('etcd'));
    }
  });

  it('but only etcdutl takes the database of a member, which has no hash', async () => {
    for (const flags of [[], ['--newer', original.file]]) {
      const place = ['--data-dir', newPath(), '--replicas', '1'];
      const { exit, stderr } = await runCommand([
        'snapshot',
        'restore',
        original.database,
        ...place,
        ...flags,
      ]);
      expect(exit).to.equal(74);
      expect(stderr).to.include('`synod etcdutl snapshot restore --skip-hash-check`');
    }
  });

  it('from the directory of a stopped member, and with a bump', async () => {
    const synod = await start('synod', original.database, '--skip-hash-check=true');
    expect(await contentOf(synod.address)).to.deep.equal(original.content);
    await synod.stop('SIGTERM');
    const file = newPath();
    expect(
      await runCommand(['snapshot', 'save', file, '--format', 'etcd', '--data-dir', synod.directoryOf(0)]),
    ).to.include({ exit: 0 });
    const bump = ['--bump-revision=5000000000', '--mark-compacted'];
    const etcd = await start('etcd', file, ...bump);
    const expected = await contentOf(etcd.address);
    for (const { address } of await Promise.all([
      start('synod', file, ...bump),
      start('synod', await save(etcd.address)),
    ]))
      expect(await contentOf(address)).to.deep.equal(expected);
  });

  it('and have the same hash of their keys in both programs', async () => {
    for (const [format, revision] of Object.entries({ simple: 0, json: 20, fields: 27, table: 33 })) {
      const words = ['hashkv', newPath(), `--rev=${revision}`, '-w', format];
      // etcdutl writes to the file.
      await copyFile(original.file, words[1]!);
      const { stdout } = await runCommandLine(['etcdutl', ...words]);
      const expected = await runProgram([...programOf('etcd', 'etcdutl'), ...words]);
      // Synod draws its tables in ASCII.
      expect(stdout).to.equal(expected.replaceAll('─', '-').replaceAll('│', '|').replaceAll(/[┌-┼]/g, '+'));
    }
  });

  it('but a cut or changed file leaves nothing behind', async () => {
    const bytes = await readFile(original.file);
    for (const content of [bytes.subarray(0, 40_960), Buffer.from(bytes).fill('?', 90_000, 90_004)]) {
      const [file, target] = [newPath(), newPath()];
      await writeFile(file, content);
      const { exit, stdout } = await restore(file, target);
      expect(stdout).to.include('is damaged or incomplete');
      expect([exit, existsSync(target)]).to.deep.equal([74, false]);
    }
  });
});
