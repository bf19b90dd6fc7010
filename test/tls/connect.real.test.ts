import { expect } from 'chai';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { secureSocket } from '../../src/tls/connect.js';
import { CredentialFiles } from '../../src/tls/credential-files.js';
import { rejection } from '../support/rejection.js';
import { hangLimitMs } from '../support/run-settings.js';

describe('a connection that ends while the certificates are read', function () {
  this.timeout(hangLimitMs);

  for (const ending of ['destroy', 'resetAndDestroy'] as const) {
    it(`fails only that attempt: ${ending}`, async () => {
      const server = createServer().listen(0, '127.0.0.1');
      await once(server, 'listening');
      const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
      const [accepted] = await Promise.all([once(server, 'connection'), once(socket, 'connect')]);
      server.close();
      class SlowFiles extends CredentialFiles {
        override async refresh() {
          (accepted[0] as Socket)[ending]();
          // `once` of node:events would also handle the error of the socket.
          await new Promise((resolve) => socket.once('close', resolve));
          return super.refresh();
        }
      }
      const secured = secureSocket(socket, 'localhost', { files: new SlowFiles({}), expects: 'host' });
      expect((await rejection(secured, Error)).message).to.include('closed the connection');
    });
  }
});
