import { expect } from 'chai';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { partOf } from '../../correctness/scenarios/report.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitFlags, runClient } from '../../support/run-client.js';
import { hangLimitMs, isExhaustive } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, runCommand, RunningCommand } from './command.js';
import { devFlags, freeDevCluster, isRunning, replicasIn } from './dev-cluster.js';
import { itWhenExhaustive } from '../../support/exhaustive.js';

describe('synod dev --in-memory', () => {
  afterEach(killCommands);

  it('tolerates and reports the failure of a replica, and stops all processes on Ctrl-C', async () => {
    const { dev, addresses, replicas } = await freeDevCluster();
    expect(replicas.map(({ address }) => address)).to.deep.equal(addresses);
    expect(dev.stdout.split('\n').at(-2)).to.equal(`ready: ${addresses.join(',')}`);
    const environment = { SYNOD_ENDPOINTS: addresses.join(',') };
    const put = await runCommand(['put', 'greeting', 'hello', ...hangLimitFlags], { environment });
    expect(put).to.deep.equal({ exit: 0, stdout: '', stderr: '' });

    const victim = replicas[0]!;
    process.kill(victim.pid, 'SIGKILL');
    const [report] = await dev.printed('stderr', /^replica 1 .*$/m);
    expect(report)
      .to.contain(`pid ${victim.pid}`)
      .and.to.contain('killed by SIGKILL; 2 of 3 replicas running');
    expect(report).to.contain('not restarted, because its votes were in memory');
    const get = await runCommand(['get', 'greeting', ...hangLimitFlags], { environment });
    expect(get).to.deep.equal({ exit: 0, stdout: 'hello\n', stderr: '' });
    const status = await runCommand(['status', ...hangLimitFlags], { environment });
    expect(status.stdout).to.match(new RegExp(`^1 +${victim.address} +\\S+ +unreachable `, 'm'));
    expect(isRunning(victim.pid)).to.equal(false);
    expect(replicasIn(dev.stdout)).to.have.length(3);

    dev.pressCtrlC();
    expect((await dev.exited).exit).to.equal(0);
    expect(replicas.filter(({ pid }) => isRunning(pid))).to.deep.equal([]);
  });

  it('reports the loss of the majority, and exits with code 70 after the last replica', async () => {
    const { dev, replicas } = await freeDevCluster();
    process.kill(replicas[0]!.pid, 'SIGKILL');
    await dev.printed('stderr', /^replica 1 .* killed by SIGKILL/m);
    process.kill(replicas[1]!.pid, 'SIGTERM');
    await dev.printed(
      'stderr',
      /^replica 2 .* exited with code 0; 1 of 3 replicas running, .*the cluster is unavailable.*$/m,
    );
    process.kill(replicas[2]!.pid, 'SIGKILL');
    const { exit, stderr } = await dev.exited;
    expect(exit).to.equal(70);
    expect(stderr).to.match(/^synod: all replicas have exited$/m);
  });

  it('stops its replicas when it is killed', async () => {
    const { dev, replicas } = await freeDevCluster(isExhaustive ? 3 : 1);
    dev.kill('SIGKILL');
    await until(
      'the replicas have exited',
      hangLimitMs,
      () => replicas.every(({ pid }) => !isRunning(pid)) || undefined,
    );
  });

  it('exits with code 69 if a port is in use', async () => {
    const ports = await freePorts(3);
    const occupant = createServer().listen(ports[2], '127.0.0.1').unref();
    await once(occupant, 'listening');
    // The first two ports are free, so two replicas start and have to be stopped.
    const second = new RunningCommand([...devFlags(ports), '--log-level', 'silent']);
    const { exit, stdout, stderr } = await second.exited;
    expect(exit).to.equal(69);
    expect(stdout).to.equal('');
    expect(stderr.match(/^synod: .*$/gm)).to.deep.equal([
      `synod: replica 3 failed to start: cannot listen on 127.0.0.1:${ports[2]}: address already in use; choose other ports with --port`,
    ]);
    expect(stderr.split('\n')).to.have.length(3);
    occupant.close();
  });

  itWhenExhaustive('leaves another cluster on the same ports running', async () => {
    const { dev, ports, replicas } = await freeDevCluster(1);
    expect((await new RunningCommand(devFlags(ports)).exited).exit).to.equal(69);
    expect(replicas.every(({ pid }) => isRunning(pid))).to.equal(true);
    dev.kill('SIGTERM');
    expect((await dev.exited).exit).to.equal(0);
  });

  itWhenExhaustive('prints the fault tolerance of one and two replicas', async () => {
    const expected = [
      [1, /^1 replica: tolerates no failure \(majority 1\)/m],
      [2, /^2 replicas: tolerates no failure \(majority 2\), the same as 1 replica/m],
    ] as const;
    for (const [count, tolerance] of partOf('fault tolerance', expected)) {
      const { dev, addresses, replicas } = await freeDevCluster(count);
      expect(replicas).to.have.length(count);
      expect(dev.stderr).to.match(tolerance);
      expect((await runClient(['put', 'key', 'value', '--endpoints', addresses.join()])).exitCode).to.equal(
        0,
      );
      dev.pressCtrlC();
      expect((await dev.exited).exit).to.equal(0);
    }
  });

  it('exits with code 0 on Ctrl-C before it is ready', async () => {
    const dev = new RunningCommand(devFlags(await freePorts(3)));
    await dev.printed('stderr', /3 replicas/);
    dev.pressCtrlC();
    const { exit, stderr } = await dev.exited;
    expect(exit, stderr).to.equal(0);
    expect(stderr).not.to.match(/synod:/);
  });

  it('exits with code 0 if Ctrl-C reaches a starting replica first', async () => {
    const interrupt = encodeURIComponent("if (process.send) process.kill(process.pid, 'SIGINT')");
    const environment = { NODE_OPTIONS: `--import=data:text/javascript,${interrupt}` };
    const { exit, stderr } = await runCommand(devFlags(await freePorts(3)), { environment });
    expect(exit, stderr).to.equal(0);
  });
});
