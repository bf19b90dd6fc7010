import { expect } from 'chai';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { connect, type AddressInfo } from 'node:net';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import { secureSocket } from '../../src/tls/connect.js';
import { CredentialFiles } from '../../src/tls/credential-files.js';
import { certificateProblem } from '../../src/tls/verification.js';
import { TestAuthority } from '../support/certificates.js';
import { rejection } from '../support/rejection.js';
import { hangLimitMs } from '../support/run-settings.js';

describe('a host name with a final dot', function () {
  this.timeout(hangLimitMs);
  let authority: TestAuthority;
  let files: CredentialFiles;
  let server: Server;

  beforeEach(async () => {
    authority = new TestAuthority();
    const paths = authority.issue('db', {
      usages: ['server', 'client'],
      names: [{ kind: 'dns', value: 'db.example.com' }],
    });
    files = new CredentialFiles(paths);
    const { cert, key, ca } = (await files.refresh()).pem;
    server = createServer({ cert, key, ca, requestCert: true }).listen(0, '127.0.0.1');
    server.on('secureConnection', (socket) => socket.on('error', () => undefined));
    await once(server, 'listening');
  });

  afterEach(async () => {
    server.close();
    await rm(authority.directory, { recursive: true });
  });

  async function dial(host: string): Promise<TLSSocket> {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
    await once(socket, 'connect');
    return secureSocket(socket, host, { files, expects: 'host' });
  }

  /** Inspects the server's side of a connection. */
  async function accepted<Result>(host: string, inspect: (socket: TLSSocket) => Result): Promise<Result> {
    const [event, client] = await Promise.all([once(server, 'secureConnection'), dial(host)]);
    try {
      return inspect(event[0] as TLSSocket);
    } finally {
      client.destroy();
    }
  }

  it('is sent without the dot, because etcd refuses such a server name', async () => {
    await accepted('db.example.com.', (socket) => {
      expect(socket).to.have.property('servername', 'db.example.com');
    });
  });

  it('matches no other name of a server', async () => {
    const { message } = await rejection(dial('other.example.com.'), Error);
    expect(message).to.include('is not valid for other.example.com.');
  });

  it('allows the client with that name, and no other', async () => {
    const { authorities } = await files.refresh();
    const problemWith = (host: string) =>
      accepted('db.example.com', (socket) =>
        certificateProblem(
          socket,
          { kind: 'named', commonNames: [], hosts: [host] },
          { side: 'client', authorities },
        ),
      );
    expect(await problemWith('db.example.com.')).to.equal(undefined);
    for (const other of ['example.com.', '.'])
      expect(await problemWith(other)).to.include('has no allowed host name');
  });
});
