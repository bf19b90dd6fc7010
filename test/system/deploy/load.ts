import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../../../src/client/clerk.js';
import { hangLimitMs } from '../../support/run-settings.js';

const tls = { ca: '/root/tls/ca.crt', cert: '/root/tls/client.crt', key: '/root/tls/client.key' };
const keys = ['load/a', 'load/b', 'load/c', 'load/d'];
const pauseMs = 20;

/** Appends numbers while `disturb` runs. No append may fail, and the cluster must then have each one once, in order. */
export async function expectNoLoss(hosts: readonly string[], disturb: () => Promise<void>): Promise<void> {
  const clerk = new Clerk({ endpoints: hosts.map((host) => `${host}:7101`), tls, timeoutMs: hangLimitMs });
  const done = new AbortController();

  async function write(key: string): Promise<void> {
    let acknowledged = '';
    let count = 0;
    for (; !done.signal.aborted; count += 1) {
      await clerk.append(key, `${count},`);
      acknowledged += `${count},`;
      await sleep(pauseMs);
    }
    expect(count, 'appends during the disturbance').to.be.above(1);
    expect(await clerk.get(key)).to.equal(acknowledged);
  }

  try {
    for (const key of keys) await clerk.put(key, '');
    await Promise.all([...keys.map(write), disturb().finally(() => done.abort())]);
  } finally {
    await clerk.close();
  }
}
