import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { Clerk } from '../../src/index.js';
import { freePorts } from '../support/free-ports.js';
import { killCommands } from './command.js';
import { devCluster } from './dev-cluster.js';
import { temporaryDirectory } from './temporary-directory.js';

const busyProcesses = 24;
const concurrentWrites = 64;
const loadMs = 15_000;
const writesExpected = 5000;

describe('A cluster of omnipaxos on a busy machine', () => {
  afterEach(killCommands);

  it(`executes ${writesExpected} writes in 15 s beside ${busyProcesses} busy processes, and no call fails`, async () => {
    const directory = await temporaryDirectory();
    const cluster = await devCluster(await freePorts(3), directory.path, ['--engine', 'omnipaxos']);
    const clerk = new Clerk({ endpoints: cluster.addresses });
    // Detached, because Linux shares the processors between sessions first.
    const busy = spawn(
      'sh',
      ['-c', `for i in $(seq ${busyProcesses}); do while :; do :; done & done; wait`],
      {
        detached: true,
        stdio: 'ignore',
      },
    );
    let writes = 0;
    try {
      const endMs = performance.now() + loadMs;
      const write = async (key: string) => {
        while (performance.now() < endMs) {
          await clerk.put(key, String(writes), { timeoutMs: 10_000 });
          writes += 1;
        }
      };
      await Promise.all(Array.from({ length: concurrentWrites }, (_, index) => write(`key ${index}`)));
    } finally {
      process.kill(-busy.pid!, 'SIGKILL');
    }
    console.log(`    ${writes} writes`);
    expect(writes).to.be.at.least(writesExpected);
    await clerk.close();
    await killCommands();
    await directory.remove();
  });
});
