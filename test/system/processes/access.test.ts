import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashToken } from '../../../src/api/access/policy.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitFlags } from '../../support/run-client.js';
import { killCommands, runCommand, RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

describe('synod serve --access', () => {
  let directory: TemporaryDirectory;
  beforeEach(async () => {
    directory = await temporaryDirectory();
  });
  afterEach(async () => {
    await killCommands();
    await directory.remove();
  });

  const serveWith = async (access: object) => {
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    const file = join(directory.path, 'access.json');
    await writeFile(file, JSON.stringify(access));
    const flags = ['--id', '1', '--peers', `1=${peerAddressOf(address)}`, '--in-memory', '--access', file];
    return { address, serve: new RunningCommand(['serve', ...flags]) };
  };

  it('serves users only, and logs no token', async () => {
    const tokenHashes = [Buffer.from(hashToken('secret')).toString('hex')];
    const { address, serve } = await serveWith({ users: { operator: { roles: ['root'], tokenHashes } } });
    await serve.printed('stdout', /\n/);
    const put = ['put', 'key', 'value', '--endpoints', address, ...hangLimitFlags];
    const refused = await runCommand(put, { environment: { SYNOD_TOKEN: 'wrong-secret' } });
    expect([refused.exit, refused.stderr]).to.deep.equal([3, 'synod: invalid token\n']);
    expect((await runCommand(put, { environment: { SYNOD_TOKEN: 'secret' } })).exit).to.equal(0);
    serve.kill('SIGTERM');
    expect((await serve.exited).stderr).to.not.include('secret');
  });

  it('exits with code 64 if the file is not valid', async () => {
    const { serve } = await serveWith({ users: { operator: { roles: ['rot'] } } });
    const { exit, stderr } = await serve.exited;
    expect(exit).to.equal(64);
    expect(stderr).to.match(/access\.json: users\.operator\.roles\[0\]: role "rot" does not exist\n$/);
  });
});
