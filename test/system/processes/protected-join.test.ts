import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashToken } from '../../../src/api/access/policy.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { forPeer, TestAuthority } from '../../support/certificates.js';
import { freePorts } from '../../support/free-ports.js';
import type { ExitedProcess } from '../../support/process.js';
import { runClient } from '../../support/run-client.js';
import { callAt, enableAuth, passwordOf } from '../../support/users.js';
import { killCommands, RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

describe('a replica that joins a protected cluster', () => {
  let directory: TemporaryDirectory;
  let ports: number[];
  const addressOf = (index: number): string => `127.0.0.1:${ports[index]}`;
  const peerOf = (index: number): string => peerAddressOf(addressOf(index));
  const pathOf = (name: string): string => join(directory.path, name);
  const asUser = (name: string): string[] => ['--user', name, '--password-file', pathOf(name)];
  const client = (...words: string[]) => runClient([...words, '--endpoints', addressOf(0)]);

  async function succeeds(...words: string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await client(...words);
    expect(exitCode, stderr).to.equal(0);
    return stdout;
  }

  async function found(count: number, flags: readonly string[] = []): Promise<RunningCommand[]> {
    const ids = Array.from({ length: count }, (_, index) => index + 1);
    const peers = ids.map((id) => `${id}=${peerOf(id - 1)}`).join();
    const founders = ids.map(
      (id) =>
        new RunningCommand([
          'serve',
          '--id',
          `${id}`,
          '--peers',
          peers,
          '--data-dir',
          pathOf(`${id}`),
          ...flags,
        ]),
    );
    for (const founder of founders) await founder.printed('stderr', /serving clients/);
    return founders;
  }

  const joiner = (index: number, name: string, flags: readonly string[] = []): RunningCommand =>
    new RunningCommand([
      'serve',
      '--join',
      peerOf(0),
      '--listen',
      addressOf(index),
      '--data-dir',
      pathOf(name),
      ...flags,
    ]);

  /** Fails as soon as the command reports that it has started. */
  async function refusalOf(command: RunningCommand, started = /^replica \d/m): Promise<ExitedProcess> {
    const hasStarted = await command.printed('stdout', started).then(Boolean, () => false);
    expect(hasStarted, command.output).to.equal(false);
    await command.stop();
    return command.exited;
  }

  async function expectRefused(index: number, name: string, flags: readonly string[] = []): Promise<void> {
    const { exit, stderr } = await refusalOf(joiner(index, name, flags));
    expect(stderr).to.include(`synod member reserve ${peerOf(index)}`);
    expect(exit).to.equal(2);
    expect(existsSync(join(pathOf(name), 'identity'))).to.equal(false);
  }

  async function accessFlags(): Promise<string[]> {
    const tokenHashes = [Buffer.from(hashToken(passwordOf('root'))).toString('hex')];
    await writeFile(
      pathOf('access.json'),
      JSON.stringify({ users: { root: { roles: ['root'], tokenHashes } } }),
    );
    return ['--access', pathOf('access.json')];
  }

  beforeEach(async () => {
    directory = await temporaryDirectory();
    ports = await freePorts(4);
    for (const name of ['root', 'shop']) await writeFile(pathOf(name), passwordOf(name));
  });
  afterEach(async () => {
    await killCommands();
    await directory.remove();
  });

  it('needs a reservation by root after `auth enable`, for one directory, which then restarts and moves without one', async () => {
    await found(1);
    await succeeds('put', 'secret', 'value');
    await enableAuth(callAt(addressOf(0)));
    await expectRefused(1, 'new');
    for (const user of [[], asUser('shop')])
      expect((await client('member', 'reserve', peerOf(1), ...user)).exitCode).not.to.equal(0);
    for (const attempt of ['first', 'second'])
      expect(await succeeds('member', 'reserve', peerOf(1), ...asUser('root')), attempt).to.include(
        'replica 2 ',
      );
    await expectRefused(2, 'new');

    const learner = joiner(1, 'new');
    await learner.printed('stdout', /^replica 2 /);
    await learner.stop();
    await expectRefused(1, 'other');
    await joiner(2, 'new').printed('stderr', /serving clients/);
    const { stdout } = await runClient(['get', 'secret', '--endpoints', addressOf(2), ...asUser('root')]);
    expect(stdout).to.equal('value\n');
  });

  it('needs one with an access file, and can get the address of the lost voter that it replaces', async () => {
    const flags = await accessFlags();
    const asRoot = ['--token-file', pathOf('root')];
    const founders = await found(3, flags);
    await expectRefused(3, 'new', flags);
    expect((await client('member', 'reserve', peerOf(0), ...asRoot)).stderr).to.include(
      'in use by replica 1',
    );
    await founders[2]?.stop();
    const reserved = await succeeds('member', 'reserve', peerOf(2), ...asRoot);
    expect(reserved).to.include('replica 4 ');
    expect(reserved).to.include('with --auto-join joins by itself');
    await joiner(2, 'new', flags).printed('stdout', /^replica 4 /);
    expect(await succeeds('member', 'replace', '3', ...asRoot)).to.include('replica 4 is now a voter');
  });

  it('needs none with a peer certificate', async () => {
    const authority = new TestAuthority();
    try {
      const { cert, key } = authority.issue('peer', forPeer()).identity;
      const flags = ['--peer-tls-cert', cert, '--peer-tls-key', key, '--peer-tls-ca', authority.ca];
      await found(1, flags);
      await enableAuth(callAt(addressOf(0)));
      await joiner(1, 'new', flags).printed('stdout', /^replica 2 /);
    } finally {
      await authority.remove();
    }
  });

  it('is kept out of primary-backup by peer TLS, which an access file therefore requires', async () => {
    const place = ['--engine', 'primary-backup', '--address', addressOf(0), '--view-service', addressOf(1)];
    const { exit, stderr } = await refusalOf(
      new RunningCommand(['serve', ...place, ...(await accessFlags())]),
      /pid/,
    );
    expect(stderr).to.include('primary-backup needs --peer-tls-cert');
    expect(exit).to.equal(64);
  });
});
