import { expect } from 'chai';
import { ClerkError, type Clerk } from '../../../../src/index.js';
import { rejection } from '../../../support/rejection.js';
import { chainForms } from '../chain-form.js';
import { expectValue } from '../key-value-cluster.js';
import { randomFor, scenario, timeoutMs } from '../report.js';
import { manyDeadPings, PrimaryBackupCluster } from './cluster.js';

const suite = 'primary-backup';
const chainLength = 100;
const refusalMs = 500;

const lossTitles = { puthash: 'at-most-once Put; unreliable', append: 'at-most-once Append; unreliable' };

/** Server 0 becomes the primary, server 1 its backup; server 2 is idle. */
async function startThree(cluster: PrimaryBackupCluster): Promise<void> {
  await cluster.startServer(0);
  await cluster.untilView(0, undefined);
  await cluster.startServer(1);
  await cluster.untilView(0, 1);
  await cluster.startServer(2);
  await cluster.untilHeard(2);
  await cluster.untilSettled();
}

describe('primary-backup', () => {
  for (const form of chainForms) {
    scenario(suite, lossTitles[form.name], timeoutMs, ({ random, observe }) =>
      PrimaryBackupCluster.with({ serverCount: 1, random }, async (cluster) => {
        observe(cluster);
        await cluster.startServer(0);
        await cluster.untilView(0, undefined);
        cluster.setUnreliable(0, true);
        const clerk = cluster.clerk();
        let held = '';
        for (let link = 0; link < chainLength; link += 1) {
          held = await form.write(clerk, 'counter', held, String(link));
        }
        await expectValue(clerk, 'counter', held);
        await cluster.expectAgreement();
      }),
    );
  }

  /** The tests of this group share one cluster. */
  describe('Immediately after a failure', () => {
    let cluster: PrimaryBackupCluster;
    let clerk: Clerk;

    before(async () => {
      cluster = await PrimaryBackupCluster.start({ serverCount: 3, random: randomFor('failures') });
      clerk = cluster.clerk();
      await startThree(cluster);
    });
    after(() => cluster.close());

    scenario(suite, 'Put() immediately after backup failure', timeoutMs, async ({ observe }) => {
      observe(cluster);
      for (const [key, value] of [
        ['a', 'aa'],
        ['b', 'bb'],
        ['c', 'cc'],
      ] as const) {
        await clerk.put(key, value);
        await expectValue(clerk, key, value);
      }
      cluster.kill(1);
      await clerk.put('a', 'aaa');
      await expectValue(clerk, 'a', 'aaa');
      await cluster.untilView(0, 2);
      await cluster.expectAgreement();
      await expectValue(clerk, 'a', 'aaa');
    });

    scenario(suite, 'Put() immediately after primary failure', timeoutMs, async ({ observe }) => {
      observe(cluster);
      cluster.kill(0);
      await clerk.put('b', 'bbb');
      await expectValue(clerk, 'b', 'bbb');
      await cluster.untilView(2, undefined);
      await expectValue(clerk, 'a', 'aaa');
      await expectValue(clerk, 'b', 'bbb');
      await expectValue(clerk, 'c', 'cc');
      await cluster.expectAgreement();
    });
  });

  scenario(
    suite,
    'Only the primary executes, and the others pass calls on',
    timeoutMs,
    ({ random, observe }) =>
      PrimaryBackupCluster.with({ serverCount: 3, random, deadPings: manyDeadPings }, async (cluster) => {
        observe(cluster);
        await startThree(cluster);
        const clerk = cluster.clerk();
        await clerk.put('a', '1');
        for (const server of [1, 2]) {
          const direct = cluster.clerkAt(server);
          await expectValue(direct, 'a', String(server));
          await direct.put('a', String(server + 1));
        }
        await expectValue(clerk, 'a', '3');
        await cluster.expectAgreement();
        // The primary now waits for its backup, and so do the calls of all others.
        cluster.loseAt(1, 'Forward');
        const calls = [0, 1, 2].map((server) => {
          const direct = cluster.clerkAt(server);
          return rejection(direct.put('a', 'x', { timeoutMs: refusalMs }), ClerkError);
        });
        for (const error of await Promise.all(calls)) expect(error.kind).to.equal('timed-out');
      }),
  );
});
