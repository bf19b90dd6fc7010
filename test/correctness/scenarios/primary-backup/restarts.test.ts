import { expect } from 'chai';
import type { Clerk } from '../../../../src/index.js';
import { putHashLink } from '../chain-form.js';
import { expectValue } from '../key-value-cluster.js';
import { PendingCall } from '../pending-call.js';
import { scenario, timeoutMs } from '../report.js';
import { manyDeadPings, PrimaryBackupCluster } from './cluster.js';

const suite = 'primary-backup';

/** Writes a hash chain, which reveals lost and repeated writes. */
class Chain {
  #held = '';
  #links = 0;

  constructor(private readonly clerk: Clerk) {}

  async write(): Promise<void> {
    this.#links += 1;
    this.#held = await putHashLink.write(this.clerk, 'a', this.#held, String(this.#links));
  }

  check(): Promise<void> {
    return expectValue(this.clerk, 'a', this.#held);
  }
}

/** Restarts a server without state before the view service considers it dead. */
async function restartAtOnce(cluster: PrimaryBackupCluster, server: number): Promise<void> {
  const { viewNumber } = cluster.view;
  cluster.kill(server);
  await cluster.startServer(server);
  expect(cluster.view.viewNumber, 'number of the view when the server is back').to.equal(viewNumber);
}

const restart = (title: string, body: (cluster: PrimaryBackupCluster, chain: Chain) => Promise<void>): void =>
  scenario(suite, title, timeoutMs, ({ random, observe }) =>
    PrimaryBackupCluster.with({ serverCount: 2, random, deadPings: manyDeadPings }, async (cluster) => {
      observe(cluster);
      const chain = new Chain(cluster.clerk());
      await cluster.startServer(0);
      await cluster.untilView(0, undefined);
      await chain.write();
      await body(cluster, chain);
    }),
  );

async function joinBackup(cluster: PrimaryBackupCluster): Promise<void> {
  await cluster.startServer(1);
  await cluster.untilView(0, 1);
  await cluster.untilSettled();
}

/** Expects that the backup takes over with all data. */
async function expectTakesOver(cluster: PrimaryBackupCluster, chain: Chain): Promise<void> {
  cluster.kill(0);
  await cluster.untilView(1, undefined);
  await chain.check();
  await chain.write();
  await chain.check();
  await cluster.expectAgreement();
}

describe('primary-backup', () => {
  restart('Primary restarts before it is missed', async (cluster, chain) => {
    await joinBackup(cluster);
    await chain.write();
    await restartAtOnce(cluster, 0);
    await chain.write();
    await chain.check();
    await cluster.expectAgreement();
    expect(cluster.view).to.include({ viewNumber: 3, primary: 1, backup: 0 });
  });

  restart('Backup restarts before it is missed', async (cluster, chain) => {
    await joinBackup(cluster);
    await chain.write();
    await restartAtOnce(cluster, 1);
    await chain.write();
    await cluster.expectAgreement();
    expect(cluster.view).to.include({ viewNumber: 3, primary: 0, backup: 1 });
    await expectTakesOver(cluster, chain);
  });

  restart('Backup restarts before it has the state', async (cluster, chain) => {
    cluster.loseAt(0, 'PullState');
    await cluster.startServer(1);
    await cluster.untilView(0, 1);
    for (const server of [0, 1]) await cluster.untilHeard(server);
    await cluster.faults.tally.untilHit('loss of a method');
    const write = new PendingCall(chain.write());
    await restartAtOnce(cluster, 1);
    expect(write.isSettled, 'the write has been answered').to.equal(false);
    cluster.loseAt(0);
    await write.result('the write');
    await cluster.expectAgreement();
    // The server had no state to lose, so the view continues.
    expect(cluster.view).to.include({ viewNumber: 2, primary: 0, backup: 1 });
    await expectTakesOver(cluster, chain);
  });
});
