import { expect } from 'chai';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { hashToken } from '../../src/api/access/policy.js';
import { tokenVariable } from '../../src/cli/credentials.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { nothingPrinted, runCommandLine } from './fake-terminal.js';

describe('The token of a command', () => {
  let directory: string;
  let cluster: LocalCluster;
  let tokenFile: string;
  const run = (...commandLine: string[]) =>
    runCommandLine([...commandLine, '--endpoints', cluster.endpoints.join(',')]);

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-token-'));
    tokenFile = join(directory, 'token');
    await writeFile(tokenFile, 'secret\n');
    const access = join(directory, 'access.json');
    const tokenHashes = [Buffer.from(hashToken('secret')).toString('hex')];
    const users = { shop: { roles: ['shop'], tokenHashes } };
    await writeFile(
      access,
      JSON.stringify({ users, roles: { shop: { read: ['shop/'], write: ['shop/'] } } }),
    );
    cluster = await startLocalCluster(1, { access });
  });
  after(async () => {
    await cluster.close();
    await rm(directory, { recursive: true });
  });
  afterEach(() => {
    process.env[tokenVariable] = '';
  });

  it('is read from a file', async () => {
    expect(await run('put', 'shop/1', 'v', '--token-file', tokenFile)).to.deep.equal(nothingPrinted);
    expect((await run('get', 'shop/1', '--token-file', tokenFile)).stdout).to.equal('v\n');
    expect((await run('status', '--token-file', tokenFile)).exitCode).to.equal(0);
  });

  it('is that of the environment without a file', async () => {
    process.env[tokenVariable] = 'secret';
    expect(await run('put', 'shop/2', 'v')).to.deep.equal(nothingPrinted);
    process.env[tokenVariable] = 'wrong';
    expect(await run('put', 'shop/2', 'v')).to.deep.equal({
      exitCode: 3,
      stdout: '',
      stderr: 'synod: invalid token\n',
    });
    expect(await run('put', 'shop/2', 'v', '--token-file', tokenFile)).to.deep.equal(nothingPrinted);
  });

  it('is required, and must have the permission', async () => {
    const missing = await run('get', 'shop/1');
    expect([missing.exitCode, missing.stderr]).to.deep.equal([
      3,
      'synod: a token or a client certificate is required\n',
    ]);
    const denied = JSON.parse(
      (await run('put', 'other', 'v', '--json', '--token-file', tokenFile)).stdout,
    ) as object;
    expect(denied).to.deep.equal({
      error: {
        kind: 'refused',
        message: 'user "shop" may not put this key',
        outcome: 'not-executed',
        reason: 'ACCESS_DENIED',
      },
    });
    const save = await run('snapshot', 'save', join(directory, 'saved'), '--token-file', tokenFile);
    expect(save.exitCode).to.equal(3);
    expect(save.stderr).to.include(
      'user "shop" may not call /synod.snapshot.v1.SnapshotService/Save; nothing was saved',
    );
  });

  it('is not sent without encryption, and not printed', async () => {
    const flags = ['get', 'key', '--token-file', tokenFile];
    const remote = await runCommandLine([...flags, '--endpoints', '192.0.2.1:7101']);
    expect(remote.exitCode).to.equal(64);
    expect(remote.stderr).to.include('192.0.2.1:7101').and.include('not encrypted').and.not.include('secret');
    const missing = await run('get', 'key', '--token-file', join(directory, 'none'));
    expect(missing.exitCode).to.equal(64);
    expect(missing.stderr).to.include('no such file');
  });
});
