import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../../../src/index.js';
import { connectionLimits } from '../../../src/rpc/connect.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { etcdctl, startEtcd } from './servers.js';

describe('A Clerk at a member of etcd', () => {
  it('keeps the stream of an idle watch, which etcd closes after four frequent pings', async () => {
    const etcd = await startEtcd();
    const clerk = new Clerk({ endpoints: [etcd.address], attemptTimeoutMs: hangLimitMs });
    try {
      const changes = await clerk.watch({ prefix: 'k' });
      const next = changes.next();
      await sleep(10 * connectionLimits.pingMs);
      await etcdctl(etcd.address, 'put key value');
      expect((await next).value).to.have.nested.property('entry.value', 'value');
      const metrics = await (await fetch(`http://${etcd.address}/metrics`)).text();
      const streams = /^grpc_server_started_total\{grpc_method="Watch",grpc_service="etcdserverpb.* (\d+)$/m;
      expect(streams.exec(metrics)?.[1], 'streams').to.equal('1');
    } finally {
      await clerk.close();
      await etcd.close();
    }
  });
});
