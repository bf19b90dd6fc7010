import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { probe } from '../../src/rpc/connect.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { resourcesIn } from '../linux/deploy/manifest.js';
import { forClient, forLoopback, TestAuthority } from '../support/certificates.js';
import { freePorts } from '../support/free-ports.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { killCommands, RunningCommand } from './command.js';

describe('the probes of the container', () => {
  const root = new TestAuthority('Root', { pathLength: 1 });
  const trusted = new TestAuthority('Trusted', {}, root);
  const sibling = new TestAuthority('Sibling', {}, root);
  const { livenessProbe } = resourcesIn('deploy/kubernetes/synod.yaml').find(
    (resource) => resource.kind === 'StatefulSet',
  )!.spec.template.spec.containers[0];
  let port: number;
  let serve: RunningCommand;

  before(async () => {
    port = (await freePorts(1))[0]!;
    const { cert, key } = trusted.issue('server', forLoopback).identity;
    serve = new RunningCommand([
      ...['serve', '--id', '1', '--peers', `1=${peerAddressOf(`127.0.0.1:${port}`)}`, '--in-memory'],
      ...['--tls-cert', cert, '--tls-key', key, '--tls-ca', trusted.ca],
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

  it('show a replica as alive without certificates, but not while it is stopped or after its exit', async () => {
    const isAlive = (): Promise<boolean> =>
      'exec' in livenessProbe
        ? passes(livenessProbe.exec.command.slice(1), { SYNOD_CA: '/missing/ca.crt' })
        : probe({ kind: 'tcp', host: '127.0.0.1', port }, hangLimitMs).then(() => true);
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
