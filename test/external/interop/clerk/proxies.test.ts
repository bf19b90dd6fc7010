import { expect } from 'chai';
import type { Namespace } from '../../../../src/client/index.js';
import { itWhenExhaustive } from '../../../support/exhaustive.js';
import { inTurn } from '../../../support/in-turn.js';
import { startProxy } from '../../../support/proxies.js';
import { hangLimitMs, isExhaustive } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { describeCalls, describeLogins } from './calls.js';
import { all, describeCrowds } from './crowds.js';
import { describeOn, type ProductCluster } from './products.js';
import { describeRecoveries } from './recipes.js';

/** Has more calls than nginx takes on one connection. */
async function expectBurstRunsOnce(clerk: Namespace) {
  await Promise.all([
    all(1100, (index) => clerk.put(`bytes/${index}`, Buffer.alloc(10))),
    all(1000, (index) => clerk.append(`text/${index}`, 'x'.repeat(2000))),
    all(10, (index) => clerk.put(`large/${index}`, 'x'.repeat(900_000))),
  ]);
  const versions = [];
  for await (const { version } of clerk.list({ prefix: '' })) versions.push(version);
  expect(versions).to.deep.equal(Array<number>(2110).fill(1));
}

for (const proxy of inTurn(['haproxy', 'nginx'] as const)) {
  const declare = (cluster: ProductCluster) => {
    describeCrowds(cluster);

    it('executes each write of a burst once, with the default limits', async () => {
      const withDefaults = (text: string) =>
        text.replaceAll(/(client_max_body_size 0|_timeout 1h);/g, (setting) =>
          setting.startsWith('_') ? '_timeout 60s;' : '',
        );
      const { address, stop } = await startProxy(
        proxy,
        cluster.members.addresses,
        cluster.directory,
        withDefaults,
      );
      await expectBurstRunsOnce(cluster.clerk({ endpoints: [address] }).namespace('burst/')).finally(stop);
    });

    itWhenExhaustive('notices that the member behind a mirror has frozen', async () => {
      const clerk = cluster.clerk();
      const mirror = await clerk.mirror('frozen');
      const { daemons } = cluster.members;
      for (const daemon of daemons) daemon.kill('SIGSTOP');
      try {
        await until('the mirror is disconnected', hangLimitMs, () => !mirror.connected || undefined);
      } finally {
        for (const daemon of daemons) daemon.kill('SIGCONT');
      }
      await clerk.put('frozen', 'later');
      await until('the mirror has recovered', hangLimitMs, () => mirror.get('frozen'));
    });

    if (!isExhaustive) return;
    describeCalls(cluster);
    describeRecoveries(cluster);
    describe('with authentication', () => describeLogins(cluster));
  };
  describeOn('synod', `a clerk behind ${proxy}`, declare, proxy);
}
