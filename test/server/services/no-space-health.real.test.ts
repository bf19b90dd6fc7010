import { expect } from 'chai';
import type { ServiceBackend } from '../../../src/replica/service-backend.js';
import { Server } from '../../../src/rpc/server.js';
import { serveWebPages } from '../../../src/server/services/web-pages.js';
import { etcdMembers } from '../../support/etcd-members.js';
import { startLocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';

async function setAlarm(address: string, action: 'ACTIVATE' | 'DEACTIVATE'): Promise<void> {
  const body = JSON.stringify({ action, alarm: 'NOSPACE', memberID: '1' });
  const response = await fetch(`http://${address}/v3/maintenance/alarm`, { method: 'POST', body });
  expect(await response.text()).to.include('NOSPACE');
}

const statusOf = async (address: string, path: string): Promise<number> =>
  (await fetch(`http://${address}${path}`, { method: 'HEAD' })).status;

describe('the alarm NOSPACE', () => {
  it('fails /health of synod etcd unless it is excluded, and no other page', async () => {
    const directory = await temporaryDirectory();
    const members = await etcdMembers('synod', directory.path, 1);
    const { address } = members;
    try {
      await members.start();
      await setAlarm(address, 'ACTIVATE');
      for (const path of ['/health', '/health?serializable=true', '/health?exclude=CORRUPT'])
        expect(await statusOf(address, path), path).to.equal(503);
      expect(await members.page(0, '/health')).to.equal('{"health":"false","reason":"ALARM NOSPACE"}\n');
      for (const path of ['/health?exclude=CORRUPT&exclude=NOSPACE', '/readyz', '/livez'])
        expect(await statusOf(address, path), path).to.equal(200);
      await setAlarm(address, 'DEACTIVATE');
      expect(await statusOf(address, '/health')).to.equal(200);
    } finally {
      await members.stop();
      await directory.remove();
    }
  });

  it('for a full disk fails /health only of the member that has it', async () => {
    const space = { limits: undefined, members: [1, 2, 3], fullDisks: [2] };
    const statusAt = async (id: number): Promise<number | undefined> => {
      const replica = { serving: true, space, status: () => ({ id }) } as unknown as ServiceBackend;
      const server = new Server();
      const unused = (): never => expect.fail('another page was requested');
      const pageAt = serveWebPages(server, replica, unused, unused, undefined, unused, true);
      await server.close(0);
      return (await pageAt('/health', { authorization: undefined, connection: {} }))?.status;
    };
    expect([await statusAt(1), await statusAt(2)]).to.deep.equal([200, 503]);
  });

  it('does not fail /health of synod serve', async () => {
    const cluster = await startLocalCluster(1);
    const address = cluster.endpoints.join();
    try {
      await until(
        'the replica serves',
        hangLimitMs,
        async () => (await statusOf(address, '/health')) === 200 || undefined,
      );
      await setAlarm(address, 'ACTIVATE');
      expect(await statusOf(address, '/health')).to.equal(200);
    } finally {
      await cluster.close();
    }
  });
});
