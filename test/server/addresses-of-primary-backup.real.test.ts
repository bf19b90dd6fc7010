import { expect } from 'chai';
import { Clerk, startPrimaryBackup, startViewService } from '../../src/index.js';
import { freePorts } from '../support/free-ports.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

describe('a primary/backup server with a single address', () => {
  const running: { close(): Promise<void> }[] = [];
  afterEach(async () => {
    for (const server of running.splice(0).reverse()) await server.close();
  });

  for (const role of ['primary', 'backup'] as const) {
    it(`is the ${role} of a server with a peer address`, async () => {
      const [primary = '', backup = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
      const single = { primary, backup }[role];
      // No server dies here, so the view service must not declare one dead on a busy machine.
      const views = await startViewService({ address: '127.0.0.1:0', deadPings: 1000 });
      const clerk = new Clerk({ viewService: views.address, timeoutMs: hangLimitMs });
      running.push(views, clerk);
      const start = async (address: string) => {
        const listeners = address === single ? { peerListen: address } : {};
        const server = await startPrimaryBackup({ address, viewService: views.address, ...listeners });
        running.push(server);
        return server;
      };
      await start(primary);
      await clerk.put('transferred', 'before the backup started');
      const second = await start(backup);
      await until('the backup has the state', hangLimitMs, () => views.view().isBackupReady || undefined);
      await clerk.put('forwarded', 'afterwards');
      expect(second.status().keyCount).to.equal(2);
      await clerk.close();
    });
  }
});
