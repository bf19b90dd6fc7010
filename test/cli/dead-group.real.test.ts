import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Summary } from '../../src/status/summary.js';
import { Groups, shards } from '../support/groups.js';
import { writeUsers } from '../support/page-users.js';
import { runClient } from '../support/run-client.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

const synod = (groups: Groups, line: string, ...flags: string[]) =>
  runClient([...line.split(' '), '--endpoints', groups.endpoints(1).join(), ...flags]);

async function verdictOf(groups: Groups, ...flags: string[]) {
  const { exitCode, stdout } = await synod(groups, 'status --json', ...flags);
  const { summary } = JSON.parse(stdout) as { summary: Summary };
  return { exitCode, ...summary };
}

async function spread(groups: Groups): Promise<void> {
  await groups.allow('t/');
  await groups.join(2);
  await groups.move('t/a/', 2);
}

const untilBalancerMisses = (groups: Groups, count: number) =>
  until(`the balancer misses ${count} groups`, hangLimitMs, async () => {
    const { silentGroups } = await groups.call(shards.balance, {});
    return silentGroups.length === count || undefined;
  });

const healthy = { exitCode: 0, state: 'healthy', severity: 'ok' };
const groupDown = { exitCode: 2, state: 'group-down', severity: 'critical' };

describe('the commands for all groups, while one is down', () => {
  it('report neither health nor success, from the first moment until it is back', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      const lines = ['status', 'quota set t/ --keys 9', 'quota list', 'quota remove t/', 'compact current'];
      await spread(groups);
      await groups.stop(2);
      const verdict = await verdictOf(groups);
      expect(verdict).to.include(groupDown);
      expect(verdict.detail).to.include('group 2 does not respond');
      for (const line of lines) {
        const { exitCode, stdout, stderr } = await synod(groups, line, '--timeout', '2s');
        expect(stdout + stderr, line).to.include('group 2 does not respond');
        expect(exitCode, line).to.equal(2);
      }
      for (const line of [...lines.slice(1, -1), 'compact 1'])
        expect((await synod(groups, line, '--json')).exitCode, line).to.equal(2);

      // The balancer reports a silence after 3 s, and its end at the next poll. A shorter outage can be reported after it has ended.
      await untilBalancerMisses(groups, 1);
      await groups.start(2);
      await untilBalancerMisses(groups, 0);
      await groups.clerk().put('t/a/1', 'value');
      for (const line of lines) expect((await synod(groups, line)).exitCode, line).to.equal(0);
      expect(await verdictOf(groups)).to.include(healthy);
    }));

  it('blame the group that is down, and not the endpoint that has responded', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      await spread(groups);
      await groups.stop(2);
      for (const line of ['compact current', 'undo t/ --to 1', 'history t/ --prefix']) {
        const { exitCode, stderr } = await synod(groups, line, '--timeout', '2s');
        expect(stderr, line).to.include('group 2 does not respond');
        expect(stderr, line).not.to.include('no response from');
        expect(exitCode, line).to.equal(2);
      }
    }));

  it('give the same verdict to a user without the role root', () => {
    let access = '';
    const prepare = async (directory: string): Promise<void> => {
      access = await writeUsers(directory);
      await writeFile(join(directory, 'shop'), 'shop', { mode: 0o600 });
    };
    return Groups.with({ groups: 2, prepare, optionsOf: () => ({ access }) }, async (groups) => {
      const asShop = ['--token-file', join(groups.directory, 'shop')];
      groups.credentials = { token: 'root' };
      await spread(groups);
      expect(await verdictOf(groups, ...asShop)).to.include(healthy);
      await groups.stop(2);
      expect(await verdictOf(groups, ...asShop)).to.include(groupDown);
    });
  });
});
