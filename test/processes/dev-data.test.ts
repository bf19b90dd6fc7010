import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../support/free-ports.js';
import { until } from '../support/until.js';
import { killCommands, runCommand, RunningCommand } from './command.js';
import { devCluster, devFlags, isRunning, replicasIn } from './dev-cluster.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

async function commandLineOf(pid: number): Promise<string> {
  const { stdout } = await promisify(execFile)('ps', ['-ww', '-o', 'args=', '-p', String(pid)]);
  return stdout.trimEnd();
}

describe('synod dev with a data directory', () => {
  let directory: TemporaryDirectory;
  let data: string;
  beforeEach(async () => {
    directory = await temporaryDirectory();
    data = join(directory.path, 'data');
  });
  afterEach(async () => {
    await killCommands();
    await directory.remove();
  });

  const put = async (endpoints: readonly string[], key: string, value: string): Promise<void> => {
    const flags = ['--endpoints', endpoints.join(), '--timeout', '30s'];
    const { exit, stderr } = await runCommand(['put', key, value, ...flags]);
    expect(exit, stderr).to.equal(0);
  };
  const get = async (endpoints: readonly string[], key: string): Promise<string> => {
    const flags = ['--endpoints', endpoints.join(), '--timeout', '30s'];
    const { exit, stdout, stderr } = await runCommand(['get', key, '--raw', ...flags]);
    expect(exit, stderr).to.equal(0);
    return stdout;
  };

  it('keeps all data in ./data between runs', async () => {
    const ports = await freePorts(3);
    const flags = ['dev', '--port', String(ports[0])];
    const addresses = ports.map((port) => `127.0.0.1:${port}`);
    const first = new RunningCommand(flags, {}, directory.path);
    await first.printed('stdout', /^ready: /m);
    expect(first.stderr).to.match(/^3 replicas: .*; data directory data$/m);
    await put(addresses, 'greeting', 'hello');
    first.pressCtrlC();
    expect((await first.exited).exit).to.equal(0);
    expect(await readdir(data)).to.deep.equal(['dev.json', 'lock', 'replica-1', 'replica-2', 'replica-3']);

    const second = new RunningCommand(flags, {}, directory.path);
    await second.printed('stdout', /^ready: /m);
    expect(await get(addresses, 'greeting')).to.equal('hello');
    second.pressCtrlC();
    expect((await second.exited).exit).to.equal(0);
  });

  it('restarts a killed replica, which catches up', async () => {
    const { dev, addresses, replicas } = await devCluster(await freePorts(3), data, ['--rebuild', '2']);
    const victim = replicas[1]!;
    expect(await commandLineOf(victim.pid)).to.match(/ --data-dir \S+\/data\/replica-2 --rebuild$/);
    process.kill(victim.pid, 'SIGKILL');
    await put(addresses, 'key', 'while it was away');
    const line = new RegExp(
      `^replica 2 \\(pid ${victim.pid}\\) killed by SIGKILL; 2 of 3 replicas running; restart in 500ms$`,
      'm',
    );
    await dev.printed('stderr', line);
    await dev.printed('stderr', /^replica 2 \(pid \d+\) restarted$/m);
    await dev.printed('stdout', new RegExp(`^ready: [^]*^replica 2 pid (?!${victim.pid} )\\d+ `, 'm'));
    const back = replicasIn(dev.stdout).at(-1)!;
    expect(back).to.deep.equal({ ...victim, pid: back.pid });
    expect(await commandLineOf(back.pid)).to.match(/ --data-dir \S+\/data\/replica-2$/);
    await until('replica 2 catches up', 5000, async () => {
      const { stdout } = await runCommand(['status', '--json', '--endpoints', addresses.join()]);
      const status = JSON.parse(stdout) as {
        replicas: { applied?: number; storage?: { bootCounter: number } }[];
      };
      const [one, two] = status.replicas;
      return (one!.applied === two!.applied && two!.storage!.bootCounter > 1) || undefined;
    });
    const table = await runCommand(['status', '--wide', '--endpoints', victim.address]);
    expect(table.stdout).to.match(
      new RegExp(`^2 +${victim.address} +\\S+ +yes +yes .* (-|\\d+)\\+[\\d.]+MiB `, 'm'),
    );
  });

  it('recovers after all replicas are killed at once', async () => {
    const { dev, addresses, replicas } = await devCluster(await freePorts(3), data);
    await put(addresses, 'key', 'acknowledged');
    for (const { pid } of replicas) process.kill(pid, 'SIGKILL');
    await dev.printed(
      'stderr',
      /; 0 of 3 replicas running, fewer than the majority of 2: the cluster is unavailable; restart/,
    );
    expect(await get(addresses, 'key')).to.equal('acknowledged');
    await until(
      'all replicas have restarted',
      20_000,
      () => replicasIn(dev.stdout).length === 6 || undefined,
    );
  });

  it('stops its replicas when it is killed, and recovers all data in the next run', async () => {
    const ports = await freePorts(3);
    const { dev, addresses, replicas } = await devCluster(ports, data);
    await put(addresses, 'key', 'value');
    dev.kill('SIGKILL');
    await until(
      'the replicas have exited',
      2000,
      () => replicas.every(({ pid }) => !isRunning(pid)) || undefined,
    );
    await devCluster(ports, data);
    expect(await get(addresses, 'key')).to.equal('value');
  });

  it('exits with code 78 if another dev uses the directory, without affecting it', async () => {
    const ports = await freePorts(3);
    const { dev, addresses, replicas } = await devCluster(ports, data);
    const second = await runCommand(devFlags(ports, data));
    expect(second.exit).to.equal(78);
    expect(second.stdout).to.equal('');
    expect(second.stderr).to.match(/^synod: the data directory .*data is in use by [^\n]*\n$/);
    await put(addresses, 'key', 'value');
    expect(replicas.every(({ pid }) => isRunning(pid))).to.equal(true);
    expect(replicasIn(dev.stdout)).to.deep.equal(replicas);
  });

  it('exits with code 78 for the directory of another cluster, or a directory with other files', async () => {
    const ports = await freePorts(3);
    const { dev } = await devCluster(ports.slice(0, 1), data);
    dev.pressCtrlC();
    await dev.exited;
    const written = await readFile(join(data, 'dev.json'), 'utf8');
    const more = await runCommand(devFlags(ports, data));
    expect(more.exit).to.equal(78);
    expect(more.stderr).to.match(
      /^synod: .* belongs to a cluster with 1 replica on port .*; the flags describe 3 .*\n$/,
    );
    expect(await readFile(join(data, 'dev.json'), 'utf8')).to.equal(written);
    const foreign = await runCommand(devFlags(ports, directory.path));
    expect(foreign.exit).to.equal(78);
    expect(foreign.stderr).to.match(/^synod: .* has no dev\.json, but contains data; .*\n$/);
    expect(await readdir(directory.path)).to.deep.equal(['data']);
  });
});
