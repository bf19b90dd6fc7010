import { expect } from 'chai';
import { exitCodes } from '../../../src/cli/errors.js';
import { overviewLines } from '../../../src/cli/status/overview.js';
import type { Survey } from '../../../src/status/survey.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { FakeTerminal } from '../fake-terminal.js';
import { replicaReport } from '../replica-report.js';

const printed = (terminal: FakeTerminal, text: string) =>
  until(text, hangLimitMs, () => terminal.stdout.includes(text) || undefined);

describe('synod status', () => {
  let cluster: LocalCluster;
  const status = (flags: string[], terminal?: FakeTerminal) =>
    runClient(['status', '--endpoints', cluster.endpoints[0]!, ...flags], terminal);
  const healthy = () =>
    until('all serve', hangLimitMs, async () => {
      const { stdout } = await status([]);
      return stdout.startsWith(
        '3 of 3 replicas are serving. The cluster can tolerate one failure.\nNo action is needed.\n',
      )
        ? stdout
        : undefined;
    });

  before(async () => {
    cluster = await startLocalCluster(3);
    await healthy();
  });
  after(() => cluster.close());

  it('finds all members from one endpoint', async () => {
    expect((await healthy()).match(/^\d +\S+ +(leader|voter) +serving /gm)).to.have.length(3);
    const { replicas, discovered } = JSON.parse((await status(['--json'])).stdout) as Survey;
    expect(replicas).to.have.length(1);
    expect(discovered.map(({ endpoint }) => endpoint)).to.deep.equal(cluster.endpoints.slice(1));
  });

  it('fails during the alarm NOSPACE, and still says how many replicas may stop', async () => {
    const setAlarm = async (action: string) => {
      const body = JSON.stringify({ action, alarm: 'NOSPACE', memberID: '1' });
      const url = `http://${cluster.endpoints[0]}/v3/maintenance/alarm`;
      expect(await (await fetch(url, { method: 'POST', body })).text()).to.include('NOSPACE');
    };
    await setAlarm('ACTIVATE');
    try {
      const { exitCode, stdout } = await until('all serve', hangLimitMs, async () => {
        const result = await status([]);
        return result.stdout.includes('can tolerate one failure') ? result : undefined;
      });
      expect(stdout).to.include('NOSPACE').and.not.include('No action');
      expect(exitCode).to.equal(exitCodes.unreachable);
    } finally {
      await setAlarm('DEACTIVATE');
    }
    await healthy();
  });

  it('shortens long addresses to fit 80 columns', () => {
    const [, row] = overviewLines([
      replicaReport(1, { endpoint: `synod-0.${'domain.'.repeat(9)}local:7101` }),
    ]);
    expect(row)
      .to.match(/^1 +synod-0\.\S+…l:7101 +voter/)
      .and.to.have.length.at.most(80);
  });

  it('shows the leader of the latest epoch', () => {
    const leading = (id: number, ballot: string) =>
      replicaReport(id, { leader: { id, ballot, phase: 'leading', lateHeartbeats: 0, longestStallMs: 0 } });
    expect(overviewLines([leading(1, '9.1'), leading(2, '1/1.2')])[2]).to.contain('leader');
  });

  it('draws within a small screen, and restores it', async () => {
    const terminal = Object.assign(new FakeTerminal(), { screen: { columns: 32, rows: 5 } });
    const watching = status(['--watch'], terminal);
    await printed(terminal, 'Ctrl-C').finally(() => terminal.interrupt());
    const { stdout } = await watching;
    const rows = stdout.split('\u001b[J')[0]!.split('\u001b[2K').slice(1);
    expect(rows).to.have.length(5);
    for (const row of rows) expect(row.trimEnd()).to.have.length.at.most(32);
    expect(stdout).to.contain('\u001b[?1049l');
  });

  it('goes on watching after its only endpoint has stopped', async () => {
    const terminal = new FakeTerminal();
    const watching = status(['--watch'], terminal);
    try {
      await printed(terminal, '3 of 3 replicas are serving.');
      await cluster.replicas[0]!.close();
      await printed(
        terminal,
        '2 of 3 replicas are serving. The cluster cannot tolerate another failure.\nReplica 1 has not responded',
      );
    } finally {
      terminal.interrupt();
    }
    const { exitCode, stdout } = await watching;
    expect(exitCode).to.equal(0);
    expect(stdout.split('\n').filter((line) => line.length > 80 || line.includes('\u001b'))).to.deep.equal(
      [],
    );
  });

  it('fails once the majority is lost, and still prints the status', async () => {
    await cluster.replicas[1]!.close();
    const ask = (...flags: string[]) => runClient(['status', '--endpoints', cluster.endpoints[2]!, ...flags]);
    const { exitCode } = await until('the majority is missed', hangLimitMs, async () => {
      const result = await ask();
      return result.stdout.startsWith('The cluster is unavailable.\nOnly 1 of 3') ? result : undefined;
    });
    expect(exitCode).to.equal(exitCodes.unreachable);
    const json = await ask('--json');
    expect(json.exitCode).to.equal(exitCodes.unreachable);
    expect(JSON.parse(json.stdout)).to.have.nested.property('summary.state', 'no-majority');
  });
});
