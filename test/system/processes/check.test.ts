import { expect } from 'chai';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { CheckReport } from '../../../src/cli/check/report.js';
import { Clerk } from '../../../src/index.js';
import { freePorts } from '../../support/free-ports.js';
import { lyingStore } from '../../support/lying-store.js';
import { hangLimitFlags } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, RunningCommand } from './command.js';
import { devCluster } from './dev-cluster.js';
import { noDeadPings } from './primary-backup.js';
import { temporaryDirectory } from './temporary-directory.js';
import { itWhenExhaustive } from '../../support/exhaustive.js';

describe('synod check', () => {
  afterEach(killCommands);

  it('reports a cluster as linearizable while a replica is killed and restarted', async () => {
    const directory = await temporaryDirectory();
    try {
      const { dev, addresses, replicas } = await devCluster(await freePorts(3), directory.path);
      const check = new RunningCommand([
        ...['check', '--endpoints', addresses.join(','), '--duration', '10m', '--json', ...hangLimitFlags],
      ]);
      const clerk = new Clerk({ endpoints: addresses });
      const revision = async (): Promise<number> => (await clerk.transaction({ then: [] })).revision;
      const moreWrites = async (): Promise<void> => {
        const target = (await revision()) + 100;
        await until('100 writes', hangLimitMs, async () => (await revision()) > target || undefined);
      };
      try {
        await moreWrites();
        process.kill(replicas[1]!.pid, 'SIGKILL');
        await dev.printed('stdout', /^replica 2 [^]*^replica 2 /m);
        await moreWrites();
      } finally {
        await clerk.close();
      }
      check.pressCtrlC();
      const { exit, stdout, stderr } = await check.exited;
      expect([exit, stderr]).to.deep.equal([0, '']);
      const report = JSON.parse(stdout) as CheckReport;
      expect(report.verdict).to.equal('linearizable');
      expect(report.answered).to.be.above(100);
      expect(dev.stderr).to.contain('killed by SIGKILL');
    } finally {
      await killCommands();
      await directory.remove();
    }
  });

  it('detects a violation, and writes picture and history to the working directory', async () => {
    const directory = await temporaryDirectory();
    const store = await lyingStore();
    try {
      store.lie = { kind: 'dropped-append', every: 5 };
      const check = new RunningCommand(
        [
          'check',
          '--endpoints',
          store.addresses.join(','),
          '--duration',
          '10m',
          '--keys',
          '8',
          ...hangLimitFlags,
        ],
        {},
        directory.path,
      );
      await until('500 requests', hangLimitMs, () => store.counts[0]! > 500 || undefined);
      check.pressCtrlC();
      const { exit, stdout } = await check.exited;
      expect(exit).to.equal(4);
      const [, key, run] = /^violated: key "(check-([0-9a-f]{8})\/k\d+)" is not linearizable\n/.exec(stdout)!;
      expect(await readdir(directory.path)).to.have.members([
        `synod-check-${run}.html`,
        `synod-check-${run}.jsonl`,
      ]);
      expect(await readFile(join(directory.path, `synod-check-${run}.html`), 'utf8')).to.contain(key!);
    } finally {
      await store.close();
      await directory.remove();
    }
  });

  itWhenExhaustive('exits immediately on the second Ctrl-C', async () => {
    const store = await lyingStore();
    try {
      const check = new RunningCommand([
        'check',
        '--endpoints',
        store.addresses.join(','),
        ...hangLimitFlags,
      ]);
      await until('the first requests', hangLimitMs, () => store.counts[0]! > 50 || undefined);
      store.answers = 0;
      check.pressCtrlC();
      await check.printed('stderr', /^interrupted, checking the responses so far/m);
      check.pressCtrlC();
      expect((await check.exited).exit).to.equal('SIGINT');
    } finally {
      await store.close();
    }
  });

  itWhenExhaustive('accepts --view-service', async () => {
    const [viewPort, ...ports] = await freePorts(2);
    await devCluster(ports, undefined, ['--engine', 'primary-backup', ...noDeadPings]);
    const check = new RunningCommand([
      ...['check', '--view-service', `127.0.0.1:${viewPort}`, '--duration', '500ms', ...hangLimitFlags],
    ]);
    const { exit, stdout, stderr } = await check.exited;
    expect(exit).to.equal(0);
    expect(stderr).to.equal(
      'reading all keys a final time\n' + `checking ${/^requests +(\d+)/m.exec(stdout)![1]} requests\n`,
    );
    expect(stdout).to.match(/^linearizable: /);
  });
});
