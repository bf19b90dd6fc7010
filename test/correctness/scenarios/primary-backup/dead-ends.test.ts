import { expect } from 'chai';
import { ClerkError, type Clerk } from '../../../../src/index.js';
import { rejection } from '../../../support/rejection.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { expectValue } from '../key-value-cluster.js';
import { disturbedMs, scenario, timeoutMs } from '../report.js';
import { eventually } from '../wait-until.js';
import { PrimaryBackupCluster } from './cluster.js';

const suite = 'primary-backup';
const firstCallLimitMs = disturbedMs(3000);
const newViewService =
  'the view service has restarted and lost the view of this server: stop all servers and start them again';

/** Expects that calls time out, and name this reason once their deadline lets them reach the view service. */
async function expectTimesOut(clerk: Clerk, why: string): Promise<void> {
  let message = '';
  for (let limitMs = firstCallLimitMs; limitMs < hangLimitMs / 2 && !message.includes(why); limitMs *= 2) {
    const error = await rejection(clerk.get('a', { timeoutMs: limitMs }), ClerkError);
    expect(error.kind).to.equal('timed-out');
    message = error.message;
  }
  expect(message).to.include(why);
}

const untilReason = (cluster: PrimaryBackupCluster, reason: string): Promise<void> =>
  eventually(`the view service reports "${reason}"`, () => cluster.unavailableReason === reason);

/** Resolves when a server reports this reason, also after a restart. */
const untilServerReason = (cluster: PrimaryBackupCluster, server: number, reason: string): Promise<void> =>
  eventually(
    `server ${server} reports "${reason}"`,
    () => cluster.server(server).status().trouble === reason,
  );

const deadEnd = (title: string, body: (cluster: PrimaryBackupCluster, clerk: Clerk) => Promise<void>): void =>
  scenario(suite, title, timeoutMs, ({ random, observe }) =>
    PrimaryBackupCluster.with({ serverCount: 3, random }, (cluster) =>
      body(observe(cluster), cluster.clerk()),
    ),
  );

describe('primary-backup', () => {
  deadEnd('Primary dies before it acknowledges its view', async (cluster, clerk) => {
    await cluster.startServer(0);
    await cluster.untilView(0, undefined);
    await cluster.startServer(1, {
      trace: (event) => {
        if (event === 'view' && cluster.server(1).status().view?.role === 'primary') cluster.kill(1);
      },
    });
    await cluster.untilView(0, 1);
    await cluster.startServer(2);
    await cluster.untilHeard(2);
    await cluster.untilSettled();
    await clerk.put('a', '1');

    cluster.kill(0);
    const reason = `view 3 is waiting for its primary ${cluster.address(1)} to acknowledge it`;
    await untilReason(cluster, reason);
    expect(cluster.isRunning(1), 'server 1 runs').to.equal(false);
    await expectTimesOut(clerk, reason);

    // Without state it cannot take over.
    await cluster.startServer(1);
    await untilServerReason(cluster, 1, reason);
    await expectTimesOut(clerk, reason);
    expect(cluster.view).to.include({ viewNumber: 3, primary: 1, backup: 2, isAcknowledged: false });
  });

  deadEnd('Primary dies without a backup', async (cluster, clerk) => {
    await cluster.startServer(0);
    await cluster.untilView(0, undefined);
    await clerk.put('a', '1');
    await cluster.untilSettled();
    cluster.kill(0);
    const reason = `view 1: the only server with the data, ${cluster.address(0)}, is gone; a restarted server is empty and cannot take over`;
    await untilReason(cluster, reason);
    await expectTimesOut(clerk, reason);

    await cluster.startServer(0);
    await cluster.startServer(1);
    for (const server of [0, 1]) await untilServerReason(cluster, server, reason);
    await expectTimesOut(clerk, reason);
    expect(cluster.unavailableReason).to.equal(reason);
    expect(cluster.view).to.include({ viewNumber: 1, primary: 0, backup: undefined });
    for (const server of [0, 1])
      expect(cluster.server(server).serving, `server ${server} serves`).to.equal(false);
  });

  deadEnd('Primary dies before its backup has the state', async (cluster, clerk) => {
    await cluster.startServer(0);
    await cluster.untilView(0, undefined);
    await clerk.put('a', '1');
    cluster.loseAt(0, 'PullState');
    await cluster.startServer(1);
    await cluster.untilView(0, 1);
    await eventually('the primary acknowledges', () => cluster.view.isAcknowledged);
    await cluster.faults.tally.untilHit('loss of a method');
    cluster.kill(0);
    const reason = `view 2: the only server with the data, ${cluster.address(0)}, is gone; a restarted server is empty and cannot take over`;
    await untilReason(cluster, reason);
    await untilServerReason(cluster, 1, reason);
    await expectTimesOut(clerk, reason);
    expect(cluster.view).to.include({ viewNumber: 2, primary: 0, backup: 1 });
  });

  deadEnd('View service restarts', async (cluster, clerk) => {
    await cluster.startServer(0);
    await cluster.untilView(0, undefined);
    await cluster.startServer(1);
    await cluster.untilView(0, 1);
    await clerk.put('a', '1');
    await cluster.expectAgreement();

    await cluster.restartViewService();
    for (const server of [0, 1]) {
      await untilServerReason(cluster, server, newViewService);
      expect(cluster.server(server).serving, `server ${server} serves`).to.equal(false);
    }
    await expectTimesOut(clerk, newViewService);
    // They do not join the new views.
    expect(cluster.view).to.include({ viewNumber: 0, primary: undefined });
    await cluster.startServer(2);
    await cluster.untilView(2, undefined);
    await expectValue(cluster.clerk(), 'a', '');
    expect(cluster.view.backup).to.equal(undefined);
    for (const server of [0, 1]) await untilServerReason(cluster, server, newViewService);
  });
});
