import { execFileSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { freePorts } from '../../support/free-ports.js';
import { killCommands, RunningCommand } from './command.js';
import { temporaryDirectory } from './temporary-directory.js';

describe('a replica with a file operation that never returns', () => {
  let directory: Awaited<ReturnType<typeof temporaryDirectory>>;
  before(async () => (directory = await temporaryDirectory()));
  after(async () => {
    await killCommands();
    await directory.remove();
  });

  /** Opening a FIFO blocks until it has a writer. */
  async function exitWhileBlockedIn(method: string, port: number) {
    const fifo = join(directory.path, method);
    execFileSync('mkfifo', [fifo]);
    await writeFile(
      `${fifo}.cjs`,
      `const fs = require('node:fs');
      process.on('SIGUSR2', () => {
        fs.writeSync(1, 'blocked');
        fs.${method}(${JSON.stringify(fifo)}, 'r');
      });`,
    );
    const peers = `1=${peerAddressOf(`127.0.0.1:${port}`)}`;
    const command = new RunningCommand(
      ['serve', '--id', '1', '--peers', peers, '--data-dir', `${fifo}.data`],
      {
        NODE_OPTIONS: `--require ${fifo}.cjs`,
      },
    );
    await command.printed('stdout', /\n/);
    command.kill('SIGUSR2');
    await command.printed('stdout', /blocked/);
    command.kill('SIGTERM');
    return (await command.exited).exit;
  }

  it('ends after SIGTERM, whether the operation blocks a thread of the pool or the main thread', async () => {
    const [first, second] = await freePorts(2);
    const exits = [exitWhileBlockedIn('promises.open', first!), exitWhileBlockedIn('openSync', second!)];
    expect(await Promise.all(exits)).to.deep.equal(['SIGKILL', 'SIGKILL']);
  });
});
