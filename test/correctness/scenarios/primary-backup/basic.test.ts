import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Clerk } from '../../../../src/index.js';
import { chainedHash } from '../../../support/reference-fnv.js';
import { expectValue } from '../key-value-cluster.js';
import { PendingCall } from '../pending-call.js';
import { disturbedMs, randomFor, scenario, timeoutMs } from '../report.js';
import { eventually } from '../wait-until.js';
import { PrimaryBackupCluster } from './cluster.js';

const suite = 'primary-backup';
const pingIntervalMs = 100;
const countedPuts = 100;
/** Tolerance for RPCs at the start and the end of the measurement. */
const countSlack = 20;
const noAnswerMs = disturbedMs(3000);

/** The tests of this group share one cluster. Each starts with the state of the previous one. */
describe('primary-backup', () => {
  let cluster: PrimaryBackupCluster;
  let clerk: Clerk;

  before(async () => {
    cluster = await PrimaryBackupCluster.start({ serverCount: 3, random: randomFor('basic') });
    clerk = cluster.clerk();
  });
  after(() => cluster.close());

  scenario(suite, 'Single primary, no backup', timeoutMs, async ({ observe }) => {
    observe(cluster);
    await cluster.startServer(0);
    await cluster.untilView(0, undefined);
    for (const [key, value] of [
      ['111', 'v1'],
      ['2', 'v2'],
      ['1', 'v1a'],
    ] as const) {
      await clerk.put(key, value);
      await expectValue(clerk, key, value);
    }
    await clerk.append('ak', 'hello');
    await expectValue(clerk, 'ak', 'hello');
    await clerk.put('ak', 'xx');
    await clerk.append('ak', 'yy');
    await expectValue(clerk, 'ak', 'xxyy');
    expect(await clerk.putHash('hash', 'x')).to.equal('');
    await expectValue(clerk, 'hash', chainedHash('', 'x'));
    await cluster.expectAgreement();
  });

  scenario(suite, 'Add a backup', timeoutMs, async ({ observe }) => {
    observe(cluster);
    await cluster.startServer(1);
    await cluster.untilView(0, 1);
    // The state transfer to the backup is in progress.
    await clerk.put('3', '33');
    await expectValue(clerk, '3', '33');
    await cluster.expectAgreement();
    await clerk.put('4', '44');
    await expectValue(clerk, '4', '44');
    await cluster.expectAgreement();
  });

  scenario(suite, 'Count RPCs to viewserver', timeoutMs, async ({ observe }) => {
    observe(cluster);
    const before = cluster.viewRpcCount;
    const startMs = performance.now();
    for (let put = 0; put < countedPuts; put += 1) await clerk.put(`xk${put}`, String(put));
    const intervals = Math.floor((performance.now() - startMs) / pingIntervalMs);
    const asked = cluster.viewRpcCount - before;
    // Two servers ping.
    expect(asked, `RPCs to the view service in ${intervals} intervals`).to.be.at.most(
      2 * intervals + countSlack,
    );
    await cluster.expectAgreement();
  });

  scenario(suite, 'Primary failure', timeoutMs, async ({ observe }) => {
    observe(cluster);
    cluster.kill(0);
    await cluster.untilView(1, undefined);
    await expectValue(clerk, '1', 'v1a');
    await expectValue(clerk, '3', '33');
    await expectValue(clerk, '4', '44');
    await cluster.expectAgreement();
  });

  scenario(suite, 'Kill last server, new one should not be active', timeoutMs, async ({ observe }) => {
    observe(cluster);
    cluster.kill(1);
    await cluster.startServer(2);
    await cluster.untilHeard(2);
    await eventually('the view service misses the primary', () => cluster.unavailableReason !== '');
    const get = new PendingCall(clerk.get('1'));
    await sleep(noAnswerMs);
    expect(get.isSettled, 'the Get has returned').to.equal(false);
    expect(cluster.view.primary).to.equal(1);
  });
});
