import { expect } from 'chai';
import { copyFile } from 'node:fs/promises';
import { connect } from 'node:tls';
import { KVServiceService as definition } from '../../gen/synod/kv/v1/kv.js';
import { openChannel, unaryCall } from '../../src/rpc/channel.js';
import { serveUnary } from '../../src/rpc/handlers.js';
import { Server } from '../../src/rpc/server.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { CredentialFiles } from '../../src/tls/credential-files.js';
import { pollMs } from '../../src/tls/listener.js';
import { forLoopback, TestAuthority } from '../support/certificates.js';
import { FakeClock } from '../support/fake-clock.js';
import { until } from '../support/until.js';

const anyPort = { kind: 'tcp', host: '127.0.0.1', port: 0 } as const;

describe('changed certificate files', () => {
  let authority: TestAuthority;
  beforeEach(() => (authority = new TestAuthority()));
  afterEach(() => authority.remove());

  it('are taken over when certificate and key match', async () => {
    const { identity, ca } = authority.issue('server', forLoopback);
    const problems: string[] = [];
    const files = new CredentialFiles({ identity, ca }, (problem) => problems.push(problem));
    const serialNumber = async () => (await files.refresh()).certificate?.serialNumber;
    const first = await serialNumber();

    const next = authority.issue('next', forLoopback).identity;
    await copyFile(next.cert, identity.cert);
    expect(await serialNumber()).to.equal(first);
    expect(await serialNumber()).to.equal(first);
    expect(problems).to.deep.equal([`${identity.key}: does not match the certificate in ${identity.cert}`]);

    await copyFile(next.key, identity.key);
    expect(await serialNumber()).not.to.equal(first);
    expect(problems).to.have.length(1);
  });

  it('apply to new connections, while calls on open ones continue', async () => {
    const clock = new FakeClock();
    const renewals: unknown[] = [];
    const logger = { ...silentLogger, info: (event: string) => void renewals.push(event) };
    const server = new Server();
    let reply: (response: { clientId: number }) => void = () => undefined;
    serveUnary(server, definition.openSession, () => new Promise((resolve) => (reply = resolve)));
    const paths = authority.issue('server', forLoopback);
    const files = new CredentialFiles({ identity: paths.identity });
    const address = await server.listen(anyPort, { files, accepts: 'clients', clock, logger });
    if (address.kind !== 'tcp') throw new Error('expected a TCP address');
    const presented = (): Promise<string> =>
      new Promise((resolve, reject) => {
        const socket = connect({ host: address.host, port: address.port, rejectUnauthorized: false });
        socket.once('error', reject).once('secureConnect', () => {
          resolve(socket.getPeerCertificate().serialNumber);
          socket.destroy();
        });
      });
    const channel = openChannel(address, [], {
      files: new CredentialFiles({ ca: paths.ca }),
      expects: 'host',
    });
    try {
      const first = await presented();
      const unanswered = reply;
      const running = unaryCall(channel, definition.openSession)({}, { timeoutMs: 10_000 });
      await until('the call arrives', 5000, () => (reply === unanswered ? undefined : true));

      authority.issue('server', forLoopback);
      clock.advance(pollMs);
      await until('renewal', 5000, () => (renewals.length > 0 ? true : undefined));
      expect(renewals).to.deep.equal(['certificates-renewed']);
      expect(await presented()).not.to.equal(first);

      reply({ clientId: 9 });
      expect(await running).to.deep.equal({ clientId: 9 });
    } finally {
      channel.close();
      await server.close(0);
    }
    await until('the end of polling', 5000, () => (clock.waiting === 0 ? true : undefined));
  });

  it('are announced daily before the certificate expires', async () => {
    const clock = new FakeClock();
    const warnings: unknown[] = [];
    const logger = { ...silentLogger, warn: (event: string) => void warnings.push(event) };
    const server = new Server();
    // Certificates of the tests are valid for one more day.
    const files = new CredentialFiles(authority.issue('server', forLoopback));
    await server.listen(anyPort, { files, accepts: 'clients', clock, logger });
    expect(warnings).to.deep.equal(['certificate-expires']);
    const days = async (count: number): Promise<void> => {
      clock.advance(count * 86_400_000);
      await until('the next poll', 5000, () => (clock.waiting > 0 ? true : undefined));
    };
    await days(0.9);
    expect(warnings).to.have.length(1);
    await days(0.2);
    expect(warnings).to.have.length(2);
    await server.close(0);
  });
});
