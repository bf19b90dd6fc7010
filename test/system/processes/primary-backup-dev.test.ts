import { expect } from 'chai';
import { mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../../../src/index.js';
import { itWhenExhaustive } from '../../support/exhaustive.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, RunningCommand } from './command.js';
import { devCluster, isRunning, replicasIn, type DevCluster } from './dev-cluster.js';
import { noDeadPings, settledView } from './primary-backup.js';
import { temporaryDirectory } from './temporary-directory.js';

const kills = 2;
const flags = ['--engine', 'primary-backup', ...noDeadPings];

/** A running cluster with its view service. */
interface PrimaryBackupCluster extends DevCluster {
  readonly viewService: string;
  readonly viewServicePid: number;
}

async function startCluster(replicaCount: number): Promise<PrimaryBackupCluster> {
  const [viewPort, ...ports] = await freePorts(replicaCount + 1);
  const cluster = await devCluster(ports, undefined, flags);
  const [, pid, viewService] = /^viewd pid (\d+) (\S+)\n/.exec(cluster.dev.stdout)!;
  expect(viewService).to.equal(`127.0.0.1:${viewPort}`);
  return { ...cluster, viewService: viewService!, viewServicePid: Number(pid) };
}

/** The current pid of the replica at an address. */
const pidAt = ({ dev }: DevCluster, address: string | null): number =>
  replicasIn(dev.stdout).findLast((replica) => replica.address === address)!.pid;

describe('synod dev --engine primary-backup', () => {
  afterEach(killCommands);

  it('fails over to the backup, and adds a new backup', async () => {
    const cluster = await startCluster(3);
    const { dev, viewService } = cluster;
    const clerk = new Clerk({ viewService });
    try {
      for (let kill = 0; kill < kills; kill += 1) {
        const { view } = await settledView(viewService, 3);
        const pid = pidAt(cluster, view.primary);
        await clerk.put('key', `value ${kill}`, { timeoutMs: hangLimitMs });
        process.kill(pid, 'SIGKILL');
        expect(await clerk.get('key', { timeoutMs: hangLimitMs })).to.equal(`value ${kill}`);
        expect((await settledView(viewService, 3)).view.primary).to.equal(view.backup);
        expect(dev.stderr).to.match(
          new RegExp(
            `^replica \\d \\(pid ${pid}\\) killed by SIGKILL; 2 of 3 replicas running; restarting in \\d\\S+ with empty state$`,
            'm',
          ),
        );
        expect(pidAt(cluster, view.primary)).not.to.equal(pid);
      }
    } finally {
      await clerk.close();
    }
    const get = await runClient(['get', 'key', '--endpoints', cluster.addresses.join()]);
    expect(get.stdout).to.equal(`value ${kills - 1}\n`);
    expect(dev.stderr).not.to.contain('majority');
  });

  itWhenExhaustive(
    'keeps serving after a failure of the view service, and reports the consequences',
    async () => {
      const { dev, viewService, viewServicePid, replicas, addresses } = await startCluster(3);
      process.kill(viewServicePid, 'SIGKILL');
      await dev.printed(
        'stderr',
        new RegExp(
          `^viewd \\(pid ${viewServicePid}\\) killed by SIGKILL; not restarted, .* without failover; ` +
            'stop with Ctrl-C and start a new cluster$',
          'm',
        ),
      );
      const endpoints = ['--endpoints', addresses.join()];
      expect((await runClient(['put', 'key', 'value', ...endpoints])).exitCode).to.equal(0);
      expect((await runClient(['get', 'key', ...endpoints])).stdout).to.equal('value\n');
      const json = await runClient(['get', 'key', '--json', ...endpoints]);
      expect(json.stdout).to.equal('{"found":true,"value":"value","revision":null}\n');
      // Leaves time for a restart, which must not happen.
      await sleep(2000);
      expect((await runClient(['status', '--view-service', viewService])).stderr).to.contain('refused');
      expect((await runClient(['get', 'key', ...endpoints])).stdout).to.equal('value\n');
      expect(dev.stdout.match(/^viewd /gm)).to.have.length(1);
      expect(replicas.every(({ pid }) => isRunning(pid))).to.equal(true);

      dev.pressCtrlC();
      expect((await dev.exited).exit).to.equal(0);
      expect(replicas.filter(({ pid }) => isRunning(pid))).to.deep.equal([]);
    },
  );

  it('prints working commands, does not use ./data, and stops all processes on Ctrl-C', async () => {
    const directory = await temporaryDirectory();
    try {
      await mkdir(join(directory.path, 'data', 'foreign'), { recursive: true });
      const [viewPort, ...ports] = await freePorts(3);
      const [first, second] = ports.map((port) => `127.0.0.1:${port}`);
      const commandLine = ['dev', ...flags, '--replicas', '2', '--port', String(ports[0])];
      const dev = new RunningCommand(commandLine, {}, directory.path);
      await dev.printed('stdout', /^ready: .*\n/m);
      await dev.printed('stderr', /^press Ctrl-C to stop the cluster$/m);
      expect(dev.stdout.replaceAll(/pid \d+/g, 'pid PID')).to.equal(
        [
          `viewd pid PID 127.0.0.1:${viewPort}`,
          `replica 1 pid PID ${first}`,
          `replica 2 pid PID ${second}`,
          `ready: ${first},${second}`,
          '',
        ].join('\n'),
      );
      expect(dev.stderr).to.match(/^2 replicas and a view service: .*in memory, \.\/data is not used$/m);
      const [, ...put] = /^ {2}synod (put) (.*)$/m.exec(dev.stderr)!;
      expect((await runClient(put.join(' ').split(' '))).exitCode).to.equal(0);
      const [, ...get] = /^ {2}synod (get) (.*)$/m.exec(dev.stderr)!;
      expect((await runClient(get.join(' ').split(' '))).stdout).to.equal('hello\n');
      const pids = [...dev.stdout.matchAll(/pid (\d+)/g)].map(([, pid]) => Number(pid));
      dev.pressCtrlC();
      expect((await dev.exited).exit).to.equal(0);
      expect(pids.filter(isRunning)).to.deep.equal([]);
      expect(await readdir(directory.path, { recursive: true })).to.deep.equal([
        'data',
        join('data', 'foreign'),
      ]);
    } finally {
      await killCommands();
      await directory.remove();
    }
  });

  it('stops its processes when it is killed', async () => {
    const { dev, replicas, viewServicePid } = await startCluster(1);
    dev.kill('SIGKILL');
    const pids = [viewServicePid, ...replicas.map(({ pid }) => pid)];
    await until(
      'all processes have exited',
      hangLimitMs,
      () => pids.every((pid) => !isRunning(pid)) || undefined,
    );
  });

  it('exits with code 69 if the port of the view service is in use, before any replica starts', async () => {
    const [viewPort, ...ports] = await freePorts(4);
    const other = new RunningCommand(['viewd', '--listen', `127.0.0.1:${viewPort}`]);
    await other.printed('stdout', /\n/);
    const dev = new RunningCommand(['dev', ...flags, '--port', String(ports[0]), '--log-level', 'silent']);
    const { exit, stdout, stderr } = await dev.exited;
    expect([exit, stdout]).to.deep.equal([69, '']);
    expect(stderr.split('\n').slice(1)).to.deep.equal([
      `synod: viewd failed to start: cannot listen on 127.0.0.1:${viewPort}: address already in use; choose other ports with --port`,
      '',
    ]);
    const status = await runClient(['status', '--view-service', `127.0.0.1:${viewPort}`]);
    expect(status.stdout).to.match(/^no view yet$/m);
  });

  itWhenExhaustive('exits with code 70 after the last replica', async () => {
    const { dev, replicas, viewServicePid } = await startCluster(1);
    const killed = new Set([replicas[0]!.pid]);
    process.kill(replicas[0]!.pid, 'SIGKILL');
    await dev.printed(
      'stderr',
      /^replica 1 .*; 0 of 1 replicas running, all data is lost: stop with Ctrl-C and start a new cluster; restarting in 500ms with empty state$/m,
    );
    // An exit counts only if it comes soon after the start, so a slow machine needs more than five.
    await until('dev gives up', 2 * hangLimitMs, () => {
      const { pid } = replicasIn(dev.stdout).at(-1)!;
      if (isRunning(pid) && !killed.has(pid)) process.kill(pid, 'SIGKILL');
      killed.add(pid);
      return !isRunning(dev.pid) || undefined;
    });
    expect((await dev.exited).exit).to.equal(70);
    expect(dev.stderr).to.match(/^synod: all replicas have exited$/m);
    expect(isRunning(viewServicePid)).to.equal(false);
  });
});
