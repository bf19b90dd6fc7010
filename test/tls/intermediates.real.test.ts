import { expect } from 'chai';
import { appendFileSync, copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { KVServiceService as definition } from '../../gen/synod/kv/v1/kv.js';
import type { Address } from '../../src/rpc/address.js';
import { CallError } from '../../src/rpc/call-error.js';
import { openChannel, unaryCall } from '../../src/rpc/channel.js';
import { serveUnary } from '../../src/rpc/handlers.js';
import { Server } from '../../src/rpc/server.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { CredentialFiles } from '../../src/tls/credential-files.js';
import type { CredentialPaths } from '../../src/tls/credentials.js';
import { pollMs } from '../../src/tls/listener.js';
import { expired, forClient, forLoopback, forPeer, TestAuthority } from '../support/certificates.js';
import { FakeClock } from '../support/fake-clock.js';
import { rejection } from '../support/rejection.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

const sides = [
  { accepts: 'clients', expects: 'host', ofServer: forLoopback, ofClient: forClient },
  { accepts: 'peers', expects: 'peer', ofServer: forPeer(), ofClient: forPeer() },
] as const;

for (const { accepts, expects, ofServer, ofClient } of sides) {
  describe(`a CA file with an intermediate certificate, for ${accepts}`, () => {
    const root = new TestAuthority('Root', { pathLength: 1 });
    const trusted = new TestAuthority('Trusted', {}, root);
    const sibling = new TestAuthority('Sibling', {}, root);
    const namesake = new TestAuthority('Trusted', {}, root);
    const former = new TestAuthority('Former', expired, root);
    const clock = new FakeClock();
    const server = new Server();

    before(() => serveUnary(server, definition.openSession, () => Promise.resolve({ clientId: 7 })));
    after(async () => {
      await server.close(0);
      await Promise.all([root, trusted, sibling, namesake, former].map((authority) => authority.remove()));
    });

    const listen = (issuer: TestAuthority, ca: string): Promise<Address> => {
      const files = new CredentialFiles({ ...issuer.issue('server', ofServer), ca });
      return server.listen(
        { kind: 'tcp', host: '127.0.0.1', port: 0 },
        { files, accepts, clock, logger: silentLogger },
      );
    };
    const callWith = async (address: Address, paths: CredentialPaths): Promise<void> => {
      const channel = openChannel(address, [], { files: new CredentialFiles(paths), expects });
      try {
        const response = await unaryCall(channel, definition.openSession)({}, { timeoutMs: hangLimitMs });
        expect(response).to.deep.equal({ clientId: 7 });
      } finally {
        channel.close();
      }
    };
    const call = (address: Address, issuer: TestAuthority, ca: string) =>
      callWith(address, { ...issuer.issue('client', ofClient), ca });
    const refusal = async (failing: Promise<void>) => (await rejection(failing, CallError)).message;
    const fileOf = (name: string, ...paths: readonly string[]): string => {
      const file = join(root.directory, name);
      for (const path of paths) appendFileSync(file, readFileSync(path));
      return file;
    };

    it('is enough for the server and for the client', async () => {
      await call(await listen(trusted, trusted.ca), trusted, trusted.ca);
    });

    it('refuses a client of a sibling, which the root accepts', async () => {
      const [strict, open] = [await listen(trusted, trusted.ca), await listen(trusted, root.ca)];
      for (const issuer of [sibling, namesake, root]) {
        await call(open, issuer, root.ca);
        expect(await refusal(call(strict, issuer, root.ca))).to.match(/"CN=client" .* not a trusted CA$/);
      }
    });

    it('refuses a server of a sibling, which the root accepts', async () => {
      for (const issuer of [sibling, namesake, root]) {
        const address = await listen(issuer, root.ca);
        await call(address, trusted, root.ca);
        expect(await refusal(call(address, trusted, trusted.ca))).to.match(
          /"CN=server" .* not a trusted CA$/,
        );
      }
    });

    it('refuses a client of a sibling that also presents the trusted certificate and the root', async () => {
      const { identity } = sibling.issue('client', ofClient);
      const cert = fileOf('padded.crt', identity.cert, trusted.ca, root.ca);
      const paths = { identity: { ...identity, cert }, ca: root.ca };
      expect(await refusal(callWith(await listen(trusted, trusted.ca), paths))).to.match(
        /"CN=client" was issued by "CN=Sibling", which is not a trusted CA$/,
      );
    });

    it('refuses both sides if their intermediate has expired', async () => {
      const both = fileOf('both.crt', former.ca, trusted.ca);
      expect(await refusal(call(await listen(trusted, both), former, both))).to.match(
        /"CN=client" was issued by a CA that has expired$/,
      );
      expect(await refusal(call(await listen(former, both), trusted, both))).to.match(
        /"CN=server" was issued by a CA that has expired$/,
      );
    });

    it('can be replaced while the server runs', async () => {
      const ca = fileOf('replaced.crt', trusted.ca);
      const address = await listen(trusted, ca);
      copyFileSync(sibling.ca, ca);
      await until('the sibling is accepted', hangLimitMs, async () => {
        clock.advance(pollMs);
        return call(address, sibling, root.ca).then(
          () => true,
          () => undefined,
        );
      });
      expect(await refusal(call(address, trusted, root.ca))).to.match(/"CN=client" .* not a trusted CA$/);
    });
  });
}
