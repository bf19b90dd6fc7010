import { expect } from 'chai';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { createServer, type Server as NetServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { probe } from '../../src/rpc/connect.js';
import { ListenError, Server } from '../../src/rpc/server.js';
import { rejection } from '../support/rejection.js';

describe('listen on a used socket path', () => {
  let directory: string;
  let path: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-socket-'));
    path = join(directory, 'socket');
  });
  afterEach(() => rm(directory, { recursive: true }));

  const listenHere = async (): Promise<void> => {
    const server = new Server();
    try {
      expect(await server.listen({ kind: 'unix', path })).to.deep.equal({ kind: 'unix', path });
    } finally {
      await server.close(0);
    }
  };
  const refusedHere = (): Promise<ListenError> =>
    rejection(new Server().listen({ kind: 'unix', path }), ListenError);

  const holder = async (at: string): Promise<NetServer> => {
    const server = createServer((socket) => socket.end());
    server.listen(at);
    await once(server, 'listening');
    return server;
  };

  it('replaces the socket file of a killed process', async () => {
    // A normal close would remove the file, so the file is renamed during the close.
    const first = await holder(join(directory, 'first'));
    await rename(join(directory, 'first'), path);
    await new Promise((resolve) => first.close(resolve));
    await listenHere();
  });

  it('fails while another server listens and does not disturb it', async () => {
    const first = await holder(path);
    try {
      expect((await refusedHere()).message).to.contain('EADDRINUSE');
      expect((await refusedHere()).address).to.equal(`unix:${path}`);
    } finally {
      await new Promise((resolve) => first.close(resolve));
    }
    await listenHere();
  });

  it('fails on a regular file and does not change the file', async () => {
    await writeFile(path, 'precious');
    expect((await refusedHere()).message).to.contain('EADDRINUSE');
    expect(await readFile(path, 'utf8')).to.equal('precious');
  });
});

describe('listen on 0.0.0.0', () => {
  it('serves IPv4 and IPv6, and knows each client by its own address', async () => {
    const server = new Server();
    server.serveHttp(({ socket }, response) => response.end(socket.remoteAddress));
    const address = await server.listen({ kind: 'tcp', host: '0.0.0.0', port: 0 });
    if (address.kind !== 'tcp') throw new Error('expected a TCP address');
    const seenAs = async (host: string) => (await fetch(`http://${host}:${address.port}/`)).text();
    try {
      expect([await seenAs('127.0.0.1'), await seenAs('[::1]')]).to.deep.equal(['127.0.0.1', '::1']);
    } finally {
      await server.close(0);
    }
  });
});

describe('listen on a host name', () => {
  it('serves on all of its addresses, on the same port', async () => {
    const server = new Server();
    const address = await server.listen({ kind: 'tcp', host: 'localhost', port: 0 });
    if (address.kind !== 'tcp') throw new Error('expected a TCP address');
    try {
      expect(address.host).to.equal('localhost');
      for (const { address: host } of await lookup('localhost', { all: true })) {
        await probe({ kind: 'tcp', host, port: address.port }, 1000);
      }
    } finally {
      await server.close(0);
    }
  });

  it('fails if the machine has none of its addresses', async () => {
    const address = { kind: 'tcp', host: '192.0.2.1', port: 0 } as const;
    const error = await rejection(new Server().listen(address), ListenError);
    expect(error.message).to.contain('EADDRNOTAVAIL');
    expect(error.address).to.equal('192.0.2.1:0');
  });
});
