import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { startEtcd, startSynod } from '../differential/servers.js';
import { hangLimitMs } from '../../support/run-settings.js';

describe("OpenStack's client etcd3gw", () => {
  for (const [name, start] of Object.entries({ etcd: () => startEtcd(), Synod: () => startSynod({}) })) {
    it(`writes, locks and watches with ${name}`, async () => {
      const server = await start();
      const words = ['test/external/apps/etcd3gw_client.py', server.address.split(':')[1]!];
      const { stdout } = await promisify(execFile)('build/apps/venv/bin/python', words, {
        timeout: hangLimitMs,
      }).finally(() => server.close());
      expect(JSON.parse(stdout)).to.deep.equal({
        transactions: [true, false, false],
        value: 'two',
        lease: [600, ['leased'], true, []],
        lock: [true, false, true, true],
        watch: [500_000, 'DELETE'],
      });
    });
  }
});
