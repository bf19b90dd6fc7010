import { expect } from 'chai';
import {
  faultToleranceText,
  replicaExitMessage,
  viewServiceExitMessage,
} from '../../../src/cli/dev/messages.js';
import { primaryBackupPlan, votingPlan } from '../../../src/cli/dev/plan.js';
import { loopbackAddresses } from '../../../src/cli/flags.js';
import type { EndpointStatus, ReachableStatus } from '../../../src/status/report.js';
import { replicaReport } from '../replica-report.js';

const replica = { name: 'replica 1', pid: 123 };
const killed = { description: 'killed by SIGKILL', exitCode: undefined, reason: undefined };
const restart = { kind: 'restart', delayMs: 500 } as const;
const plan = (replicaCount: number, port = 7101) =>
  primaryBackupPlan({
    addresses: loopbackAddresses(port, replicaCount),
    port,
    pingInterval: 100,
    deadPings: 5,
    logLevel: 'info',
  });

describe('replicaExitMessage', () => {
  const message = (runningCount: number, majority: number | undefined) =>
    replicaExitMessage(replica, killed, restart, { replicas: [1, 2, 3], runningCount, majority });

  it('reports the loss of the majority', () => {
    expect(message(2, 2)).to.equal(
      'replica 1 (pid 123) killed by SIGKILL; 2 of 3 replicas running; restarting in 500ms',
    );
    expect(message(1, 2)).to.contain(
      '; 1 of 3 replicas running, fewer than the majority of 2: the cluster is unavailable; ',
    );
  });

  it('reports the restart with empty state for primary/backup', () => {
    expect(message(1, undefined)).to.equal(
      'replica 1 (pid 123) killed by SIGKILL; 1 of 3 replicas running; restarting in 500ms with empty state',
    );
    expect(message(0, undefined)).to.contain(
      '; 0 of 3 replicas running, all data is lost: stop with Ctrl-C and start a new cluster; ',
    );
  });
});

describe('viewServiceExitMessage', () => {
  it('reports that there is no failover any more', () => {
    expect(viewServiceExitMessage({ name: 'viewd', pid: 7 }, { ...killed, reason: 'why' })).to.equal(
      'viewd (pid 7) killed by SIGKILL: why; not restarted, because the replicas reject a new view service: they ' +
        'continue in the current view, without failover; stop with Ctrl-C and start a new cluster',
    );
  });
});

describe('faultToleranceText', () => {
  it('includes the majority and the number of failures', () => {
    expect(faultToleranceText(1)).to.equal('1 replica: tolerates no failure (majority 1)');
    expect(faultToleranceText(3)).to.equal('3 replicas: tolerates 1 failure (majority 2)');
    expect(faultToleranceText(5)).to.equal('5 replicas: tolerates 2 failures (majority 3)');
  });

  it('advises against even sizes', () => {
    expect(faultToleranceText(4)).to.equal(
      '4 replicas: tolerates 1 failure (majority 3), the same as 3 replicas',
    );
    expect(faultToleranceText(2)).to.include('the same as 1 replica');
  });
});

describe('votingPlan', () => {
  const { isReady } = votingPlan({
    addresses: loopbackAddresses(7101, 3),
    clusterId: 'c1',
    engine: 'paxos',
    electionTimeout: 100,
    logLevel: 'info',
    dataDirectory: undefined,
    rebuild: undefined,
  });
  const serving = (id: number): EndpointStatus => replicaReport(id, { serving: true });
  const waiting = (id: number): EndpointStatus => replicaReport(id, { serving: false });
  const unreachable: EndpointStatus = { endpoint: '127.0.0.1:7103', reachable: false, problem: 'timed out' };

  it('is ready once all running replicas serve and are a majority', () => {
    expect(isReady([serving(1), serving(2), serving(3)])).to.equal(true);
    expect(isReady([serving(1), serving(3)])).to.equal(true);
    expect(isReady([serving(1), serving(2), waiting(3)])).to.equal(false);
    expect(isReady([serving(1), serving(2), unreachable])).to.equal(false);
    expect(isReady([serving(1)])).to.equal(false);
    expect(isReady([])).to.equal(false);
  });
});

describe('primaryBackupPlan', () => {
  it('suggests commands with --view-service unless the ports are the defaults', () => {
    expect(plan(3).nextSteps).to.match(/^ {2}\.\/synod put greeting hello$/m);
    expect(plan(2).nextSteps).to.match(/^ {2}\.\/synod get greeting --view-service 127\.0\.0\.1:7100$/m);
    expect(plan(3, 7201).nextSteps).to.match(/^ {2}\.\/synod status --view-service 127\.0\.0\.1:7200$/m);
    expect(plan(3).nextSteps).to.contain('kill -9');
    expect(plan(1).nextSteps).not.to.contain('kill -9');
  });

  it('passes the ping interval to all processes, and its address to each replica', () => {
    const { viewService, serveCommandLine } = primaryBackupPlan({
      addresses: ['127.0.0.1:7201', '127.0.0.1:7202'],
      port: 7201,
      pingInterval: 50,
      deadPings: 7,
      logLevel: 'warn',
    });
    expect(viewService?.commandLine.join(' ')).to.equal(
      'viewd --listen 127.0.0.1:7200 --dead-pings 7 --ping-interval 50ms --log-level warn',
    );
    expect(serveCommandLine(2, 'restart').join(' ')).to.equal(
      'serve --engine primary-backup --id 2 --view-service 127.0.0.1:7200 --address 127.0.0.1:7202 ' +
        '--ping-interval 50ms --log-level warn',
    );
  });

  const server = (id: number, role: string, viewNumber = 2, changes = {}): ReachableStatus =>
    replicaReport(id, {
      engine: 'primary-backup',
      view: {
        viewService: '127.0.0.1:7100',
        viewNumber,
        primary: '127.0.0.1:7101',
        backup: '127.0.0.1:7102',
        acknowledged: true,
        role,
        ...changes,
      },
    });
  const notServing = (status: ReachableStatus): EndpointStatus => ({ ...status, serving: false });
  const noBackup = { backup: null };

  it('is ready once primary, backup and idle servers serve', () => {
    const [primary, backup, idle] = [server(1, 'primary'), server(2, 'backup'), server(3, 'idle')];
    const late = server(3, 'idle', 1, noBackup);
    const unreachable: EndpointStatus = {
      endpoint: '127.0.0.1:7103',
      reachable: false,
      problem: 'timed out',
    };
    const { isReady } = plan(3);
    const cases: readonly (readonly [boolean, readonly EndpointStatus[]])[] = [
      [true, [primary, backup, idle]],
      [true, [primary, backup]],
      [true, [late, primary, backup]],
      [false, [primary, notServing(backup), idle]],
      [false, [notServing(primary), backup, idle]],
      [false, [primary, backup, notServing(idle)]],
      [false, [primary, backup, unreachable]],
      [false, [primary, idle]],
      [false, [1, 2, 3].map((id) => server(id, 'idle', 1, noBackup))],
      [false, [1, 2, 3].map((id) => server(id, 'idle', 1, { acknowledged: false }))],
      [false, [1, 2, 3].map((id) => replicaReport(id, {}))],
      [false, [unreachable, unreachable, unreachable]],
      [false, []],
    ];
    for (const [index, [ready, statuses]] of cases.entries()) {
      expect(isReady(statuses), `case ${index}`).to.equal(ready);
    }
    expect(plan(1).isReady([server(1, 'primary', 1, noBackup)])).to.equal(true);
  });
});
