import { expect } from 'chai';
import { Clerk } from '../../../src/index.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { besideBusyLoops } from './busy-loops.js';
import { killCommands } from './command.js';
import { devCluster } from './dev-cluster.js';
import { temporaryDirectory } from './temporary-directory.js';

const busyProcesses = 24;
const keyCount = 64;
const writesPerKey = 80;

describe('A cluster of omnipaxos on a busy machine', () => {
  it(`executes ${keyCount * writesPerKey} writes once beside ${busyProcesses} busy processes`, async () => {
    const directory = await temporaryDirectory();
    const cluster = await devCluster(await freePorts(3), directory.path, ['--engine', 'omnipaxos']);
    const clerk = new Clerk({ endpoints: cluster.addresses, timeoutMs: hangLimitMs });
    const values = Array.from({ length: writesPerKey }, (_, index) => `${index},`);
    const write = async (key: string): Promise<void> => {
      for (const value of values) await clerk.append(key, value);
      expect(await clerk.get(key), key).to.equal(values.join(''));
    };
    try {
      await besideBusyLoops(busyProcesses, () =>
        Promise.all(Array.from({ length: keyCount }, (_, index) => write(`key ${index}`))),
      );
    } finally {
      await clerk.close();
      await killCommands();
      await directory.remove();
    }
  });
});
