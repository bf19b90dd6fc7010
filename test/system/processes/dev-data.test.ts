import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { itWhenExhaustive } from '../../support/exhaustive.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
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
    const flags = ['--endpoints', endpoints.join()];
    const { exitCode, stderr } = await runClient(['put', key, value, ...flags]);
    expect(exitCode, stderr).to.equal(0);
  };
  const get = async (endpoints: readonly string[], key: string): Promise<string> => {
    const flags = ['--endpoints', endpoints.join()];
    const { exitCode, stdout, stderr } = await runClient(['get', key, '--raw', ...flags]);
    expect(exitCode, stderr).to.equal(0);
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

  itWhenExhaustive('restarts a killed replica, which catches up', async () => {
    const { dev, addresses, replicas } = await devCluster(await freePorts(3), data, ['--rebuild', '2']);
    const victim = replicas[1]!;
    expect(await commandLineOf(victim.pid)).to.match(
      / --data-dir (\S+\/data\/replica-2) --trail-dir \1\/trail .* --rebuild$/,
    );
    process.kill(victim.pid, 'SIGKILL');
    await put(addresses, 'key', 'while it was away');
    const line = new RegExp(
      `^replica 2 \\(pid ${victim.pid}\\) killed by SIGKILL; 2 of 3 replicas running; restarting in 500ms$`,
      'm',
    );
    await dev.printed('stderr', line);
    await dev.printed('stderr', /^replica 2 \(pid \d+\) restarted$/m);
    await dev.printed('stdout', new RegExp(`^ready: [^]*^replica 2 pid (?!${victim.pid} )\\d+ `, 'm'));
    const back = replicasIn(dev.stdout).at(-1)!;
    expect(back).to.deep.equal({ ...victim, pid: back.pid });
    expect(await commandLineOf(back.pid)).to.match(
      / --data-dir \S+\/data\/replica-2 --trail-dir \S+ --trail-max-bytes 64MiB$/,
    );
    await until('replica 2 catches up', hangLimitMs, async () => {
      const { stdout } = await runClient(['status', '--json', '--endpoints', addresses.join()]);
      const status = JSON.parse(stdout) as {
        replicas: { applied?: number; storage?: { bootCounter: number } }[];
      };
      const [one, two] = status.replicas;
      return (one!.applied === two!.applied && (two!.storage?.bootCounter ?? 0) > 1) || undefined;
    });
    const row = await until('replica 2 serves', hangLimitMs, async () => {
      const { stdout } = await runClient(['status', '--wide', '--endpoints', victim.address]);
      return new RegExp(`^2 +${victim.address} +\\S+ +yes +yes .*`, 'm').exec(stdout)?.[0];
    });
    expect(row).to.match(/ (-|\d+)\+[\d.]+MiB /);
  });

  it('recovers after all replicas are killed at once', async () => {
    const { dev, addresses, replicas } = await devCluster(await freePorts(3), data);
    await put(addresses, 'key', 'acknowledged');
    // Paused, so that `dev` restarts no replica before the last one has exited.
    dev.kill('SIGSTOP');
    for (const { pid } of replicas) process.kill(pid, 'SIGKILL');
    await until(
      'the replicas have exited',
      hangLimitMs,
      () => replicas.every(({ pid }) => !isRunning(pid)) || undefined,
    );
    dev.kill('SIGCONT');
    await dev.printed(
      'stderr',
      /; 0 of 3 replicas running, fewer than the majority of 2: the cluster is unavailable; restart/,
    );
    expect(await get(addresses, 'key')).to.equal('acknowledged');
    await until(
      'all replicas have restarted',
      hangLimitMs,
      () => replicasIn(dev.stdout).length === 6 || undefined,
    );
  });

  itWhenExhaustive(
    'stops its replicas when it is killed, and recovers all data in the next run',
    async () => {
      const ports = await freePorts(1);
      const { dev, addresses, replicas } = await devCluster(ports, data);
      await put(addresses, 'key', 'value');
      dev.kill('SIGKILL');
      await until(
        'the replicas have exited',
        hangLimitMs,
        () => replicas.every(({ pid }) => !isRunning(pid)) || undefined,
      );
      await devCluster(ports, data);
      expect(await get(addresses, 'key')).to.equal('value');
    },
  );

  it('exits with code 78 if another dev uses the directory, without affecting it', async () => {
    const ports = await freePorts(1);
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
