import { expect } from 'chai';
import { ImportServiceService } from '../../gen/synod/admin/v1/admin.js';
import { initialAuth } from '../../src/state/auth/auth.js';
import { importStepToWire } from '../../src/state/codec/administration-wire.js';
import type { ImportAction } from '../../src/state/import/steps.js';
import { RunningCommand } from '../system/processes/command.js';
import { startLocalCluster } from '../support/local-cluster.js';
import { callAt } from '../support/users.js';
import { useBrowser } from './browser.js';
import { inspect, shows } from './live-page.js';

describe('the page and the status during a move', function () {
  this.timeout(300_000);
  const open = useBrowser();

  it('name the next step in each state', async () => {
    const cluster = await startLocalCluster(1);
    try {
      const address = cluster.endpoints[0]!;
      const call = callAt(address);
      const tab = await open(`http://${address}/`);
      async function send(action: ImportAction): Promise<void> {
        const { lastStep } = await call(ImportServiceService.apply, { step: undefined });
        const step = importStepToWire({ kind: 'import', run: 'test', number: lastStep + 1, action });
        await call(ImportServiceService.apply, { step });
      }
      async function expectTexts(headline: string, step: string): Promise<void> {
        const { exit, stdout } = await new RunningCommand(['status', '--endpoints', address]).exited;
        expect(exit, stdout).to.equal(0);
        expect(stdout.replaceAll(/\s+/g, ' ')).to.include(headline).and.include(step);
        expect(stdout.includes('serving'), stdout).to.equal(headline === serving);
        await shows(tab.page, '.headline p', step.replaceAll('`', ''));
        await shows(tab.page, 'h1', headline);
      }
      const serving = '1 of 1 replica is serving.';
      const closed = '1 of 1 replica is running, closed to clients.';
      const claim = {
        kind: 'claim',
        sourceClusterId: '7',
        isRestricted: false,
        isTrusted: false,
        hasMismatch: false,
      } as const;

      await send({ ...claim, isMove: false });
      await expectTexts(closed, 'check the output of `synod migrate --follow`');
      const contact = { timeMs: Date.now() + 300_000, lagRevisions: 0, failedComparisons: 0 };
      await send({ kind: 'report', isRestricted: false, contact, proof: { timeMs: 1, revision: 1 } });
      await expectTexts(closed, 'To move, run `synod migrate --fence`');
      await inspect(tab, 'trial');
      await send({ ...claim, isMove: true });
      await expectTexts(closed, 'Start the changeover');
      await send({ kind: 'fence', sourceClusterId: '7', alarmId: '1' });
      await expectTexts(closed, 'Do not disarm the alarm');
      await send({ kind: 'abort', alarmId: undefined });
      await expectTexts(closed, 'The move was aborted');
      await send({ ...claim, isMove: true });
      await send({ kind: 'fence', sourceClusterId: '7', alarmId: '2' });
      await send({ kind: 'finish', auth: initialAuth });
      await expectTexts(serving, 'run `synod migrate --confirm`');
      await send({ kind: 'observe', loss: 'etcd has accepted the revisions 8 to 12' });
      await expectTexts(serving, 'the revisions 8 to 12. First copy what is missing from etcd');
      await expectTexts(serving, '`synod migrate --confirm --accept-loss`');
      await inspect(tab, 'hold');
      await send({ kind: 'confirm', acceptsLoss: true });
      await expectTexts(serving, 'No action is needed.');
      await send({ kind: 'freeze', alarmId: '3' });
      await expectTexts(closed, '`synod migrate-back --abort`');
      await send({ kind: 'hand-over', alarmId: '3', successorClusterId: '8' });
      await expectTexts(closed, 'Direct the clients to etcd');
    } finally {
      await cluster.close();
    }
  });
});
