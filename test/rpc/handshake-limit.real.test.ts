import { expect } from 'chai';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, type AddressInfo, type Socket } from 'node:net';
import { connect as connectTls, createServer } from 'node:tls';
import { limitHandshakes } from '../../src/rpc/handshake-limit.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

describe('connections in the handshake of TLS', () => {
  it('are closed beyond the limit, the oldest first, and do not keep others out', async () => {
    const key = readFileSync('test/fixtures/tls/key.pem');
    const cert = readFileSync('test/fixtures/tls/certificate.pem');
    const server = createServer({ key, cert }, (socket) =>
      socket.on('error', () => undefined).write('hello'),
    );
    server.on('tlsClientError', () => undefined);
    limitHandshakes(server, 3);
    server.listen(0, 'localhost');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const secured = async () => {
      const socket = connectTls({ port, host: 'localhost', rejectUnauthorized: false });
      expect(String((await once(socket, 'data'))[0])).to.equal('hello');
      return socket;
    };
    const first = await secured();
    const silent: Socket[] = [];
    for (let index = 0; index < 10; index += 1) {
      const socket = connect(port, 'localhost').on('error', () => undefined);
      await once(socket, 'connect');
      silent.push(socket.resume());
    }
    await until(
      'the end of the oldest',
      hangLimitMs,
      () => silent.filter(({ closed }) => closed).length === 7 || undefined,
    );
    expect(silent.map(({ closed }) => closed)).to.deep.equal([
      ...Array<boolean>(7).fill(true),
      false,
      false,
      false,
    ]);
    const last = await secured();
    expect(first.closed).to.equal(false);
    for (const socket of [first, last, ...silent]) socket.destroy();
    server.close();
  });
});
