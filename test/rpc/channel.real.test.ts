import { connectivityState } from '@grpc/grpc-js';
import { expect } from 'chai';
import { once } from 'node:events';
import { createServer, type ServerHttp2Session, type Settings } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { limits } from '../../src/replicated-log/limits.js';
import { openChannel } from '../../src/rpc/channel.js';
import { freePorts } from '../support/free-ports.js';

describe('a channel', () => {
  it('stays closed if it was closed in the tick in which it began to connect', async () => {
    const client = openChannel({ kind: 'tcp', host: '127.0.0.1', port: (await freePorts(1))[0]! });
    client.getChannel().getConnectivityState(true);
    client.close();
    for (let turn = 0; turn < 3; turn += 1) await nextTurn();
    expect(client.getChannel().getConnectivityState(false)).to.equal(connectivityState.SHUTDOWN);
  });

  it('lets its server send a whole batch without waiting for a round trip', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    const settings = new Promise<Settings>((resolve) =>
      server.on('session', (session: ServerHttp2Session) => session.once('remoteSettings', resolve)),
    );
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const client = openChannel({ kind: 'tcp', host: '127.0.0.1', port });
    try {
      client.getChannel().getConnectivityState(true);
      expect((await settings).initialWindowSize).to.be.at.least(limits.batchBytes);
    } finally {
      client.close();
      server.close();
    }
  });
});
