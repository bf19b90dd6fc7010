import { Client, credentials } from '@grpc/grpc-js';
import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KVServiceService as definition } from '../../gen/synod/kv/v1/kv.js';
import { formatAddress, type Address } from '../../src/rpc/address.js';
import { CallError } from '../../src/rpc/call-error.js';
import { openChannel, unaryCall } from '../../src/rpc/channel.js';
import { serveUnary } from '../../src/rpc/handlers.js';
import { Server } from '../../src/rpc/server.js';
import { silentLogger } from '../../src/runtime/logger.js';
import type { ConnectionTls } from '../../src/tls/connect.js';
import { CredentialFiles } from '../../src/tls/credential-files.js';
import type { CredentialPaths } from '../../src/tls/credentials.js';
import { expired, forClient, forLoopback, forPeer, TestAuthority } from '../support/certificates.js';
import { FakeClock } from '../support/fake-clock.js';
import { rejection } from '../support/rejection.js';

const anyPort = { kind: 'tcp', host: '127.0.0.1', port: 0 } as const;

const callOn = async (channel: Client): Promise<unknown> => {
  try {
    return await unaryCall(channel, definition.openSession)({}, { timeoutMs: 5000 });
  } finally {
    channel.close();
  }
};

const call = (address: Address, paths?: CredentialPaths, expects: ConnectionTls['expects'] = 'host') =>
  callOn(openChannel(address, [], paths && { files: new CredentialFiles(paths), expects }));

/** Calls with any certificates, and accepts any server of the CA. */
function callRegardless(address: Address, { identity, ca }: Required<CredentialPaths>): Promise<unknown> {
  const secure = credentials.createSsl(
    readFileSync(ca),
    readFileSync(identity.key),
    readFileSync(identity.cert),
    {
      checkServerIdentity: () => undefined,
    },
  );
  // grpc-js would send the IP address as the server name, which Node.js 26 rejects.
  return callOn(new Client(formatAddress(address), secure, { 'grpc.ssl_target_name_override': 'localhost' }));
}

const problemOf = async (failing: Promise<unknown>): Promise<string> => {
  const { code, message } = await rejection(failing, CallError);
  expect(code).to.equal('UNAVAILABLE');
  return message;
};

describe('connections with TLS', () => {
  const authority = new TestAuthority();
  const foreign = new TestAuthority('Foreign CA');
  const logged: string[] = [];
  const clock = new FakeClock();
  const server = new Server();
  let forClients: Address;
  let forAnybody: Address;
  let forPeers: Address;
  let withoutTls: Address;

  before(async () => {
    serveUnary(server, definition.openSession, () => Promise.resolve({ clientId: 7 }));
    const logger = { ...silentLogger, warn: (_event: string, message: string) => void logged.push(message) };
    const listen = (accepts: 'clients' | 'peers', paths: CredentialPaths) =>
      server.listen(anyPort, { files: new CredentialFiles(paths), accepts, clock, logger });
    const { identity, ca } = authority.issue('server', forLoopback);
    forClients = await listen('clients', { identity, ca });
    forAnybody = await listen('clients', { identity });
    forPeers = await listen('peers', authority.issue('replica', forPeer()));
    withoutTls = await server.listen(anyPort);
  });
  beforeEach(() => {
    logged.length = 0;
    // Beyond the interval in which the number of lines is limited.
    clock.advance(60_000);
  });
  after(async () => {
    await server.close(0);
    await Promise.all([authority.remove(), foreign.remove()]);
  });

  it('serve a client that proves a name, at an address and at a host name', async () => {
    const client = authority.issue('alice', forClient);
    expect(await call(forClients, client)).to.deep.equal({ clientId: 7 });
    expect(await call({ ...forClients, host: 'localhost' } as Address, client)).to.deep.equal({
      clientId: 7,
    });
  });

  it('serve a client without a certificate if there is no CA for clients', async () => {
    expect(await call(forAnybody, { ca: authority.ca })).to.deep.equal({ clientId: 7 });
  });

  it('serve clients of two authorities while one replaces the other', async () => {
    const next = new TestAuthority();
    const both = join(authority.directory, 'both.crt');
    await writeFile(both, (await readFile(authority.ca, 'utf8')) + (await readFile(next.ca, 'utf8')));
    const { identity } = authority.issue('server', forLoopback);
    const files = new CredentialFiles({ identity, ca: both });
    const address = await server.listen(anyPort, { files, accepts: 'clients', clock, logger: silentLogger });
    for (const issuer of [authority, next]) {
      const client = issuer.issue('alice', forClient).identity;
      expect(await call(address, { identity: client, ca: both })).to.deep.equal({ clientId: 7 });
    }
    await next.remove();
  });

  it('serve replicas of the same cluster', async () => {
    expect(await call(forPeers, authority.issue('other', forPeer()), 'peer')).to.deep.equal({ clientId: 7 });
  });

  describe('refuse a client, which receives the reason', () => {
    const loggedAndReceived = async (failing: Promise<unknown>): Promise<string> => {
      const problem = await problemOf(failing);
      expect(logged.join()).to.contain(problem.replace('TLS: ', ''));
      return problem;
    };

    it('without a certificate', async () => {
      const problem = await loggedAndReceived(call(forClients, { ca: authority.ca }));
      expect(problem).to.contain('no certificate was presented');
    });

    it('with a certificate of another CA', async () => {
      const paths = { ...foreign.issue('mallory', forClient), ca: authority.ca };
      const problem = await loggedAndReceived(call(forClients, paths));
      expect(problem).to.contain('"CN=mallory" was issued by "CN=Foreign CA", which is not a trusted CA');
    });

    it('with an expired certificate', async () => {
      const paths = authority.issue('late', { ...forClient, ...expired });
      const problem = await loggedAndReceived(callRegardless(forClients, paths));
      expect(problem).to.match(/"CN=late" expired on .* GMT$/);
    });

    it('with the certificate of a server', async () => {
      const problem = await loggedAndReceived(call(forClients, authority.issue('stolen', forLoopback)));
      expect(problem).to.contain(
        '"CN=stolen" has the wrong extended key usage for this side of the connection',
      );
    });

    it('with a client certificate at the address for replicas', async () => {
      const problem = await loggedAndReceived(callRegardless(forPeers, authority.issue('alice', forClient)));
      expect(problem).to.match(
        /"CN=alice" is not a peer certificate of this cluster; its names: none; expected: URI:synod:\/\/synod\/peer$/,
      );
    });

    it('with the certificate of a replica of another cluster', async () => {
      const problem = await loggedAndReceived(
        callRegardless(forPeers, authority.issue('far', forPeer('other'))),
      );
      expect(problem).to.contain('its names: URI:synod://other/peer; expected: URI:synod://synod/peer');
    });

    it('with the role of a replica, but of another CA', async () => {
      const paths = { ...foreign.issue('fake', forPeer()), ca: authority.ca };
      expect(await loggedAndReceived(callRegardless(forPeers, paths))).to.contain('"CN=Foreign CA"');
    });
  });

  describe('refuse a server', () => {
    it('of another CA', async () => {
      const problem = await problemOf(call(forAnybody, { ca: foreign.ca }));
      expect(problem).to.equal(
        'TLS: the certificate of "CN=server" was issued by "CN=Test CA", which is not a trusted CA',
      );
    });

    it('with other names than the one that was dialled', async () => {
      const problem = await problemOf(call(forPeers, authority.issue('alice', forClient)));
      expect(problem).to.contain(
        '"CN=replica" is not valid for 127.0.0.1; its names: URI:synod://synod/peer',
      );
    });

    it('that is no replica, if a replica was dialled', async () => {
      const refusals: string[] = [];
      const files = new CredentialFiles(authority.issue('other', forPeer()));
      const onRefused = (reason: string) => void refusals.push(reason);
      const problem = await problemOf(
        callOn(openChannel(forClients, [], { files, expects: 'peer', onRefused })),
      );
      expect(problem).to.contain('"CN=server" is not a peer certificate of this cluster');
      expect(problem).to.equal(`TLS: ${refusals[0]}`);
    });
  });

  it('explain plain text to either side', async () => {
    expect(await problemOf(call(forClients))).to.equal(
      'the server did not respond on the new connection; it may be hung or require TLS',
    );
    expect(logged.join()).to.contain('the client does not use TLS');
    expect(await problemOf(call(withoutTls, { ca: authority.ca }))).to.equal('the server does not use TLS');
  });
});
