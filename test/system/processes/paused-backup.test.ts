import { expect } from 'chai';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Clerk } from '../../../src/client/index.js';
import { connectionLimits } from '../../../src/rpc/connect.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { saveSnapshot } from '../../../src/backup/save.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { killCommands, RunningCommand } from './command.js';

describe('saving a snapshot', () => {
  let directory: string;
  before(async () => (directory = await mkdtemp(join(tmpdir(), 'synod-test-'))));
  after(async () => {
    await killCommands();
    await rm(directory, { recursive: true });
  });

  it('outlasts a pause of the replica that would end other connections', async () => {
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const serve = new RunningCommand([
      'serve',
      '--id',
      '1',
      '--peers',
      `1=${peerAddressOf(address)}`,
      '--in-memory',
    ]);
    await serve.printed('stdout', /\n/);
    const options = { endpoints: [address], timeoutMs: hangLimitMs };
    const clerk = new Clerk(options);
    await clerk.put('key', 'value').finally(() => clerk.close());
    serve.kill('SIGSTOP');
    setTimeout(() => serve.kill('SIGCONT'), 4 * connectionLimits.silenceMs);
    const { signal } = new AbortController();
    expect(await saveSnapshot({ ...options, path: join(directory, 'backup'), signal })).to.include({
      keys: 1,
    });
  });
});
