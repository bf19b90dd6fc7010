import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import {
  id_ce_authorityKeyIdentifier,
  id_ce_keyUsage,
  id_ce_subjectKeyIdentifier,
  KeyUsage,
  KeyUsageFlags,
  type Extension,
} from '@peculiar/asn1-x509';
import { expect } from 'chai';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { KVServiceService as definition } from '../../gen/synod/kv/v1/kv.js';
import { openChannel, unaryCall } from '../../src/rpc/channel.js';
import { serveUnary } from '../../src/rpc/handlers.js';
import { Server } from '../../src/rpc/server.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { CredentialFiles } from '../../src/tls/credential-files.js';
import type { CredentialPaths } from '../../src/tls/credentials.js';
import { forClient, forLoopback, TestAuthority } from '../support/certificates.js';
import { FakeClock } from '../support/fake-clock.js';
import { hangLimitMs } from '../support/run-settings.js';

const withoutKeyIds = (extensions: Extension[]): Extension[] =>
  extensions.filter(
    ({ extnID }) => extnID !== id_ce_authorityKeyIdentifier && extnID !== id_ce_subjectKeyIdentifier,
  );

function forEnciphermentOnly(extensions: Extension[]): Extension[] {
  const usage = extensions.find(({ extnID }) => extnID === id_ce_keyUsage)!;
  usage.extnValue = new OctetString(AsnConvert.serialize(new KeyUsage(KeyUsageFlags.keyEncipherment)));
  return extensions;
}

describe('a client certificate that Go accepts and OpenSSL does not', () => {
  const authority = new TestAuthority('etcd');
  const namesake = new TestAuthority('etcd');
  after(() => Promise.all([authority.remove(), namesake.remove()]));

  /** Returns `accepted`, or what the server has logged. */
  async function outcomeOf(client: CredentialPaths, ...trusted: string[]): Promise<string | undefined> {
    const ca = join(authority.directory, 'trusted.crt');
    writeFileSync(ca, trusted.map((path) => readFileSync(path)).join(''));
    const logged: string[] = [];
    const warn = (event: string, message: string): void => {
      if (event === 'tls-handshake-failed') logged.push(message);
    };
    const server = new Server();
    serveUnary(server, definition.openSession, () => Promise.resolve({ clientId: 7 }));
    const files = new CredentialFiles({ ...authority.issue('server', forLoopback), ca });
    const address = await server.listen(
      { kind: 'tcp', host: '127.0.0.1', port: 0 },
      { files, accepts: 'clients', clock: new FakeClock(), logger: { ...silentLogger, warn } },
    );
    const channel = openChannel(address, [], { files: new CredentialFiles(client), expects: 'host' });
    try {
      await unaryCall(channel, definition.openSession)({}, { timeoutMs: hangLimitMs });
      return 'accepted';
    } catch {
      return logged[0];
    } finally {
      channel.close();
      await server.close(0);
    }
  }

  it('is refused for a key usage of only encipherment', async () => {
    const client = authority.issueAltered('client', forClient, forEnciphermentOnly);
    expect(await outcomeOf(client, authority.ca)).to.include('lacks digitalSignature in its key usage');
  });

  it('needs key identifiers or a place in the CA file if it has the name of its CA', async () => {
    expect(await outcomeOf(authority.issue('etcd', forClient), authority.ca)).to.equal('accepted');
    const client = authority.issueAltered('etcd', forClient, withoutKeyIds);
    expect(await outcomeOf(client, authority.ca, client.identity.cert)).to.equal('accepted');
    const other = authority.issue('client', forClient);
    expect(await outcomeOf(other, authority.ca, client.identity.cert)).to.equal('accepted');
    expect(await outcomeOf(client, namesake.ca)).to.include('not a trusted CA');
    expect(await outcomeOf(client, authority.ca)).to.include('has the same subject as its CA');
  });

  it('needs key identifiers if its CA is the second of that name', async () => {
    expect(await outcomeOf(authority.issue('client', forClient), namesake.ca, authority.ca)).to.equal(
      'accepted',
    );
    const client = authority.issueAltered('client', forClient, withoutKeyIds);
    expect(await outcomeOf(client, authority.ca, namesake.ca)).to.equal('accepted');
    expect(await outcomeOf(client, namesake.ca)).to.include('not a trusted CA');
    expect(await outcomeOf(client, namesake.ca, authority.ca)).to.include(
      'one of 2 trusted CAs named "CN=etcd"',
    );
  });
});
