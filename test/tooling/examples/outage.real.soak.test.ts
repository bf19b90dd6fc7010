import { setTimeout as sleep } from 'node:timers/promises';
import { startReplica } from '../../../src/index.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { freePorts } from '../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../support/process.js';
import { hangLimitMs } from '../../support/run-settings.js';

describe('the examples that run until they are stopped', () => {
  afterEach(stopProcesses);

  it('continue after an outage that is longer than the timeout of a call', async () => {
    const directory = await temporaryDirectory();
    const [listen = '', address = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const start = () =>
      startReplica({ id: 1, peers: [{ id: 1, address }], listen, dataDirectory: directory.path });
    const run = (name: string, ...words: string[]) =>
      new TestProcess([process.execPath, `examples/${name}.mjs`, ...words, listen]);
    let replica = await start();
    const [job, instance] = [run('leader-job', 'one'), run('service-registry', 'one', 'url')];
    const working = () =>
      Promise.all([job.printed('stdout', /completed/), instance.printed('stdout', /url/)]);
    await working().finally(() => replica.close());
    await sleep(75_000);
    job.stdout = instance.stdout = '';
    replica = await start();
    await working().finally(() => replica.close());
    await directory.remove();
  }).timeout(3 * hangLimitMs);
});
