import { expect } from 'chai';
import { cp, mkdir, readdir, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { freePorts } from '../../support/free-ports.js';
import { killCommands, RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../../../test/fixtures/release-0.7.0/${name}`, import.meta.url));

describe('the first start on a directory that has data elsewhere', () => {
  let directory: TemporaryDirectory;
  let address: string;
  const pathOf = (...names: string[]): string => join(directory.path, ...names);
  const serve = (path: string): string[] => [
    'serve',
    '--id',
    '1',
    '--peers',
    `1=${peerAddressOf(address)}`,
    '--data-dir',
    path,
  ];
  const joiner = (path: string): string[] => [
    'serve',
    '--join',
    peerAddressOf(address),
    '--listen',
    address,
    '--data-dir',
    path,
  ];
  const etcd = (path: string): string[] => [
    ...['etcd', '--data-dir', path, '--listen-client-urls', `http://${address}`],
    ...['listen', 'initial-advertise'].map((use) => `--${use}-peer-urls=http://${peerAddressOf(address)}`),
  ];

  async function starts(commandLine: readonly string[]): Promise<void> {
    const command = new RunningCommand(commandLine);
    await command.printed('stdout', /^replica 1 /);
    await command.stop('SIGTERM');
  }

  async function refuses(commandLine: readonly string[], text: string): Promise<void> {
    const before = await readdir(directory.path, { recursive: true });
    const command = new RunningCommand(commandLine);
    const hasStarted = await command.printed('stdout', /^replica 1 /).then(Boolean, () => false);
    expect(hasStarted, commandLine.join(' ')).to.equal(false);
    expect(command.stderr).to.include(text);
    expect(command.exit).to.equal(78);
    expect(await readdir(directory.path, { recursive: true })).to.have.members(before);
  }

  beforeEach(async () => {
    directory = await temporaryDirectory();
    address = `127.0.0.1:${(await freePorts(1)).join()}`;
  });
  afterEach(async () => {
    await killCommands();
    await directory.remove();
  });

  it('refuses a directory of etcd, its parent and its member/', async () => {
    const member = pathOf('default', 'member');
    await mkdir(join(member, 'wal'), { recursive: true });
    await cp(fixture('leased-shards.etcd'), join(member, 'snap', 'db'));
    for (const command of [serve, joiner])
      await refuses(command(pathOf('default')), 'holds the data of etcd');
    await refuses(serve(directory.path), `the data of etcd in ${member}`);
    await refuses(etcd(directory.path), `the data of etcd in ${member}`);
    await refuses(serve(member), `the data of etcd in ${member}`);
  });

  it('refuses the parent of a data directory', async () => {
    await starts(serve(pathOf('data')));
    for (const command of [serve, etcd])
      await refuses(command(directory.path), `the files of a replica in ${pathOf('data')}`);
  });

  it('refuses a folder with a snapshot of either format, and its parent', async () => {
    for (const [name, command, path] of [
      ['backup.synod', serve, pathOf('own')],
      ['leased-shards.etcd', etcd, pathOf('foreign', 'saved')],
    ] as const) {
      const file = pathOf(command === serve ? 'own' : 'foreign', 'saved', 'monday');
      await cp(fixture(name), file);
      await refuses(command(path), `the snapshot ${file}`);
    }
  });

  it('refuses --keep-cluster, which would hide the loss of the directory', async () => {
    for (const command of [serve, etcd])
      await refuses([...command(pathOf('lost')), '--keep-cluster'], 'has no cluster to keep');
  });

  it("accepts a mount point with other folders, and etcd's way to set member/ aside", async () => {
    for (const name of ['lost+found', 'tls', 'snap'])
      await mkdir(pathOf('volume', name), { recursive: true });
    await writeFile(pathOf('volume', 'tls', 'identity'), 'a key');
    await starts(serve(pathOf('volume')));
    await starts(etcd(pathOf('etcd')));
    await rename(pathOf('etcd', 'member'), pathOf('etcd', 'member.bak'));
    await starts(etcd(pathOf('etcd')));
  });
});
