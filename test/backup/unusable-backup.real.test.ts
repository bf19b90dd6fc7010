import { expect } from 'chai';
import { ViewServiceService as definition } from '../../gen/synod/view/v1/view.js';
import { Clerk, startPrimaryBackup, startViewService } from '../../src/index.js';
import { parseAddress } from '../../src/rpc/address.js';
import { openChannel, unaryCall } from '../../src/rpc/channel.js';
import { freePorts } from '../support/free-ports.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

describe('a server of primary/backup', () => {
  for (const name of ['not an address', '127.0.0.1:65500']) {
    it(`survives the backup "${name}", which has no peer address`, async () => {
      const [port] = await freePorts(1);
      const views = await startViewService({ address: '127.0.0.1:0', pingIntervalMs: 20 });
      const failures: unknown[] = [];
      const server = await startPrimaryBackup({
        address: `127.0.0.1:${port}`,
        viewService: views.address,
        pingIntervalMs: 20,
        onFailure: (error) => failures.push(error),
      });
      const clerk = new Clerk({ viewService: views.address });
      const channel = openChannel(parseAddress(views.address));
      try {
        await clerk.put('key', 'before');
        const ping = unaryCall(channel, definition.ping);
        const stranger = {
          server: name,
          viewNumber: 0,
          serverIncarnation: 'stranger',
          viewServiceIncarnation: '',
        };
        await ping(stranger, { timeoutMs: hangLimitMs });
        await until(
          'the stranger is the backup',
          hangLimitMs,
          () => views.view().backup === name || undefined,
        );
        await clerk.put('key', 'after');
        expect(await clerk.get('key')).to.equal('after');
        expect(failures).to.deep.equal([]);
      } finally {
        await clerk.close();
        channel.close();
        await server.close();
        await views.close();
      }
    });
  }
});
