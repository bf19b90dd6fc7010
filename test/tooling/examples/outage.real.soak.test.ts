import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { startReplica } from '../../../src/index.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { freePorts } from '../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../support/process.js';

/** Runs an example whose calls time out after 15 s instead of a minute. */
function runImpatient(name: string, ...words: string[]): TestProcess {
  const path = `examples/${name}.mjs`;
  const original = readFileSync(path, 'utf8');
  const source = original.replace('new Clerk({ endpoints })', 'new Clerk({ endpoints, timeoutMs: 15_000 })');
  expect(source).not.to.equal(original);
  return new TestProcess([process.execPath, '--input-type=module', '--eval', source, path, ...words]);
}

describe('the examples that run until they are stopped', () => {
  afterEach(stopProcesses);

  it('continue after an outage that is longer than the timeout of a call', async () => {
    const directory = await temporaryDirectory();
    const [listen = '', address = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const start = () =>
      startReplica({ id: 1, peers: [{ id: 1, address }], listen, dataDirectory: directory.path });
    let replica = await start();
    const job = runImpatient('leader-job', 'one', listen);
    const instance = runImpatient('service-registry', 'one', 'url', listen);
    const working = () =>
      Promise.all([job.printed('stdout', /completed/), instance.printed('stdout', /url/)]);
    await working().finally(() => replica.close());
    for (const example of [job, instance]) await example.printed('stderr', /timed out/);
    job.stdout = instance.stdout = '';
    replica = await start();
    await working().finally(() => replica.close());
    await directory.remove();
  });
});
