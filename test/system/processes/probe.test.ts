import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import { KVService, RangeRequest } from '../../../gen/etcdserverpb/rpc.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { forClient, forLoopback, TestAuthority } from '../../support/certificates.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt } from '../../support/users.js';
import { killCommands, RunningCommand } from './command.js';

describe('the probes of the container', () => {
  const root = new TestAuthority('Root', { pathLength: 1 });
  const trusted = new TestAuthority('Trusted', {}, root);
  const sibling = new TestAuthority('Sibling', {}, root);
  let metricsPort: number;
  let port: number;
  let serve: RunningCommand;

  before(async () => {
    [port = 0, metricsPort = 0] = await freePorts(2);
    const { cert, key } = trusted.issue('server', forLoopback).identity;
    serve = new RunningCommand([
      ...['serve', '--id', '1', '--peers', `1=${peerAddressOf(`127.0.0.1:${port}`)}`, '--in-memory'],
      ...['--tls-cert', cert, '--tls-key', key, '--tls-ca', trusted.ca],
      `--metrics-listen=127.0.0.1:${metricsPort}`,
    ]);
    await serve.printed('stdout', /\n/);
  });
  after(async () => {
    await killCommands();
    await Promise.all([root, trusted, sibling].map((authority) => authority.remove()));
  });

  async function passes(words: readonly string[], variables: Record<string, string>): Promise<boolean> {
    const env = { SYNOD_ENDPOINTS: `127.0.0.1:${port}`, ...variables };
    const child = spawn(process.execPath, ['deploy/container/probe.mjs', ...words], { env, stdio: 'ignore' });
    await once(child, 'close');
    return child.exitCode === 0;
  }
  const eventually = (what: string, look: () => Promise<boolean>) =>
    until(what, hangLimitMs, async () => (await look()) || undefined);

  it('accept a server of the intermediate in the CA file, and not one of its sibling', async () => {
    const { cert, key } = trusted.issue('client', forClient).identity;
    const isHealthy = (ca: string) => passes(['/health'], { SYNOD_CA: ca, SYNOD_CERT: cert, SYNOD_KEY: key });
    await eventually('it is healthy', () => isHealthy(trusted.ca));
    expect(await isHealthy(sibling.ca)).to.equal(false);
  });

  it('need no TLS at --metrics-listen, which gives no access to keys', async () => {
    const address = `127.0.0.1:${metricsPort}`;
    const statusOf = async (path: string, init?: RequestInit) =>
      (await fetch(`http://${address}${path}`, init)).status;
    for (const path of ['/livez', '/readyz', '/health', '/metrics'])
      await eventually(path, async () => (await statusOf(path)) === 200);
    expect(await statusOf('/')).to.equal(404);
    expect(await (await fetch(`http://${address}/`)).text()).to.include('Available pages: /health,');
    expect(await statusOf('/v3/kv/range', { method: 'POST', body: '{"key":"YQ=="}' })).to.be.within(404, 405);
    const range = callAt(address)(KVService.range, RangeRequest.decode(new Uint8Array()));
    expect(await range.catch(String)).to.include('UNIMPLEMENTED');
  });

  it('find no prefix of a quota at --metrics-listen, unlike a scraper with a certificate', async () => {
    const { cert, key } = trusted.issue('scraper', forClient).identity;
    const flags = ['--endpoints', `127.0.0.1:${port}`, '--ca', trusted.ca, '--cert', cert, '--key', key];
    for (const line of ['quota set acme/ --keys 10 --write-rate 1MiB', 'put acme/key value'])
      expect((await runClient([...line.split(' '), ...flags])).exitCode).to.equal(0);
    const plain = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
    expect(plain).to.include('synod_prefix_quota_limit{prefix="#1",resource="keys"} 10');
    expect(plain).not.to.include('acme');
    const files = { ca: readFileSync(trusted.ca), cert: readFileSync(cert), key: readFileSync(key) };
    const request = get(`https://127.0.0.1:${port}/metrics`, { ...files, allowPartialTrustChain: true });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    expect(await text(response)).to.include('synod_prefix_quota_limit{prefix="acme/",resource="keys"} 10');
  });

  it('show a replica as alive without certificates, but not while it is stopped or after its exit', async () => {
    const isAlive = () => passes(['--alive'], { SYNOD_CA: '/missing/ca.crt' });
    await eventually('it is alive', isAlive);
    serve.kill('SIGSTOP');
    expect(await isAlive()).to.equal(false);
    serve.kill('SIGCONT');
    await eventually('it is alive again', isAlive);
    serve.kill('SIGTERM');
    expect((await serve.exited).stderr).not.to.include('handshake');
    expect(await isAlive()).to.equal(false);
  });
});
