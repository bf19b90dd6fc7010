import { expect } from 'chai';
import { execFile, type ChildProcess } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { freePorts } from '../../support/free-ports.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

const run = async (example: string, ...args: string[]): Promise<string> => {
  const { stdout } = await promisify(execFile)(process.execPath, [`examples/${example}.mjs`, ...args], {
    timeout: hangLimitMs,
  });
  return stdout;
};

describe('examples', () => {
  let cluster: LocalCluster;
  before(async () => {
    cluster = await startLocalCluster(3);
  });
  after(() => cluster.close());

  it('clerk.mjs writes and reads through a cluster', async () => {
    const output = await run('clerk', ...cluster.endpoints);
    expect(output).to.equal('greeting: hello, world\nhash chain grew from: ""\nmissing: undefined\n');
  });

  it('generated-client.mjs writes and reads through the generated stub', async () => {
    expect(await run('generated-client', cluster.endpoints[0]!)).to.equal('hello, world\n');
  });

  const children: ChildProcess[] = [];
  afterEach(() => children.splice(0).forEach((child) => child.kill()));

  /** Starts an example that runs until Ctrl-C. */
  function start(example: string, ...args: string[]) {
    const file = `examples/${example}.mjs`;
    expect(readFileSync(file, 'utf8').split('\n')).to.have.length.below(40);
    const running = promisify(execFile)(process.execPath, [file, ...args, ...cluster.endpoints]);
    children.push(running.child);
    let output = '';
    running.child.stdout!.on('data', (text: string) => (output += text));
    return {
      prints: (pattern: RegExp) =>
        Promise.race([running, until(String(pattern), hangLimitMs, () => pattern.test(output) || undefined)]),
      interrupt: async () => {
        running.child.kill('SIGINT');
        return (await running).stdout;
      },
    };
  }

  it('service-registry.mjs sees an instance come and go', async () => {
    const first = start('service-registry', 'one', 'url-1');
    const second = start('service-registry', 'two', 'url-2');
    for (const instance of [first, second]) await instance.prints(/instances: url-1 url-2\n$/);
    await first.interrupt();
    await second.prints(/instances: url-2\n$/);
    expect(await second.interrupt()).to.match(/url-1 url-2\ninstances: url-2\n$/);
  });

  it('leader-job.mjs hands the job over to the next process', async () => {
    const first = start('leader-job', 'one');
    await first.prints(/run 1\n/);
    const second = start('leader-job', 'two');
    await first.prints(/run 2\n/);
    const runs = (await first.interrupt()).trim().split('\n').length;
    await second.prints(/run/);
    expect((await second.interrupt()).split('\n')[0]).to.equal(`two completed run ${runs + 1}`);
  });

  it('retry.mjs stores an append once that was sent three times', async () => {
    expect(await run('retry', cluster.endpoints[0] ?? '')).to.equal('sent 3 times, stored: one;\n');
  });

  it('embedded-replicas.mjs runs three replicas and survives the loss of one', async () => {
    const [port] = await freePorts(3);
    const output = await run('embedded-replicas', String(port));
    expect(output).to.equal('written through 3 replicas\nkept by: a majority\n');
  });

  it('paxos-library.mjs agrees on one of three values', async () => {
    const [port] = await freePorts(3);
    const lines = (await run('paxos-library', String(port))).trim().split('\n');
    expect(lines).to.have.length(3);
    expect(new Set(lines.map((line) => line.replace(/^peer \d/, ''))).size).to.equal(1);
    expect(lines[0]).to.match(/slot 0 is decided: proposed by [123]$/);
  });
});
