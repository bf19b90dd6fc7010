import { expect } from 'chai';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:tls';
import { Server } from '../../src/rpc/server.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { CredentialFiles } from '../../src/tls/credential-files.js';
import { forPeer, TestAuthority } from '../support/certificates.js';
import { FakeClock } from '../support/fake-clock.js';

describe('a second handshake of TLS 1.2', () => {
  for (const accepts of ['clients', 'peers'] as const)
    it(`is refused by a listener for ${accepts}`, async () => {
      const authority = new TestAuthority();
      const paths = authority.issue('peer', forPeer());
      const server = new Server();
      const address = await server.listen(
        { kind: 'tcp', host: '127.0.0.1', port: 0 },
        { files: new CredentialFiles(paths), accepts, clock: new FakeClock(), logger: silentLogger },
      );
      const socket = connect({
        ...address,
        cert: readFileSync(paths.identity.cert),
        key: readFileSync(paths.identity.key),
        maxVersion: 'TLSv1.2',
        ALPNProtocols: ['h2'],
        rejectUnauthorized: false,
      });
      try {
        await once(socket.resume(), 'secureConnect');
        const outcome = await new Promise((resolve) => {
          socket.on('error', resolve).renegotiate({}, (error) => resolve(error ?? 'accepted'));
        });
        expect(String(outcome)).to.include('no renegotiation');
      } finally {
        socket.destroy();
        await server.close(0);
        await authority.remove();
      }
    });
});
