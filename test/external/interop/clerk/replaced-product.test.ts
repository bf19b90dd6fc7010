import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Clerk } from '../../../../src/client/index.js';
import { forClient, forLoopback, TestAuthority } from '../../../support/certificates.js';
import { programOf } from '../../../support/etcd-members.js';
import { freePorts } from '../../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { hangLimitMs } from '../../../support/run-settings.js';

describe('a clerk with a client certificate', () => {
  const authority = new TestAuthority();
  after(async () => {
    await stopProcesses();
    await authority.remove();
  });

  it('follows its endpoint from etcd to Synod and back', async () => {
    const [port, peerPort] = await freePorts(2);
    const url = `https://127.0.0.1:${port}`;
    const peerUrl = `http://127.0.0.1:${peerPort}`;
    const server = authority.issue('server', forLoopback).identity;
    const { cert, key } = authority.issue('client', forClient).identity;
    const tls = { ca: authority.ca, cert, key: readFileSync(key, 'utf8') };
    const clerk = new Clerk({ endpoints: [url], tls, timeoutMs: hangLimitMs });
    const values: string[] = [];
    try {
      for (const product of ['etcd', 'synod', 'etcd'] as const) {
        const daemon = new TestProcess([
          ...programOf(product, 'etcd'),
          `--data-dir=${join(authority.directory, product)}`,
          `--listen-client-urls=${url}`,
          `--advertise-client-urls=${url}`,
          `--listen-peer-urls=${peerUrl}`,
          `--initial-advertise-peer-urls=${peerUrl}`,
          `--initial-cluster=default=${peerUrl}`,
          `--cert-file=${server.cert}`,
          `--key-file=${server.key}`,
          `--trusted-ca-file=${authority.ca}`,
          '--client-cert-auth',
        ]);
        await clerk.get('k');
        await clerk.append('k', `<${product}>`);
        expect(await clerk.delete('missing')).to.equal(0);
        values.push(await clerk.get('k'));
        await daemon.stop();
      }
    } finally {
      await clerk.close();
    }
    expect(values).to.deep.equal(['<etcd>', '<synod>', '<etcd><etcd>']);
  });
});
