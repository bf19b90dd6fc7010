import type { Client } from '@grpc/grpc-js';
import { KVServiceService as definition } from '../../gen/synod/kv/v1/kv.js';
import { realClock } from '../../src/nodejs/clock.js';
import type { Address } from '../../src/rpc/address.js';
import { byteCall } from '../../src/rpc/byte-stream.js';
import { openChannel, openSingleUseChannel, unaryCall } from '../../src/rpc/channel.js';
import { serveUnary } from '../../src/rpc/handlers.js';
import { Server } from '../../src/rpc/server.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { CredentialFiles } from '../../src/tls/credential-files.js';
import { forLoopback, TestAuthority } from '../support/certificates.js';
import { hangLimitMs } from '../support/run-settings.js';
import { startSlowProxy } from '../support/slow-proxy.js';
import { until } from '../support/until.js';

const roundTripMs = 900;
const anyPort = { kind: 'tcp', host: '127.0.0.1', port: 0 } as const;
const options = { timeoutMs: hangLimitMs };

const calls: Record<string, (channel: Client) => Promise<unknown>> = {
  client: (channel) => unaryCall(channel, definition.openSession)({}, options),
  replica: (channel) => byteCall(channel, definition.openSession.path)(Buffer.alloc(0), options),
};

describe(`a server with a round trip of ${roundTripMs} ms`, () => {
  const cleanups: (() => unknown)[] = [];
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });

  function listen(authority: TestAuthority | undefined): Promise<Address> {
    const server = new Server();
    cleanups.push(() => server.close(0));
    serveUnary(server, definition.openSession, () => Promise.resolve({ clientId: 7 }));
    if (authority === undefined) return server.listen(anyPort);
    const files = new CredentialFiles({ identity: authority.issue('server', forLoopback).identity });
    return server.listen(anyPort, { files, accepts: 'clients', clock: realClock, logger: silentLogger });
  }

  it('is reached by the only attempt of a command', async () => {
    const { proxy, address } = await startSlowProxy(await listen(undefined), roundTripMs);
    cleanups.push(() => proxy.close());
    const channel = openSingleUseChannel(address);
    cleanups.push(() => channel.close());
    await calls['client']!(channel);
  });

  for (const [caller, call] of Object.entries(calls))
    for (const hasTls of [false, true])
      it(`is reached by a ${caller} ${hasTls ? 'with' : 'without'} TLS`, async () => {
        const authority = new TestAuthority();
        cleanups.push(() => authority.remove());
        const target = await listen(hasTls ? authority : undefined);
        const { proxy, address } = await startSlowProxy(target, roundTripMs);
        cleanups.push(() => proxy.close());
        const files = new CredentialFiles({ ca: authority.ca });
        const channel = openChannel(address, [], hasTls ? { files, expects: 'host' } : undefined);
        cleanups.push(() => channel.close());
        await until('a call succeeds', hangLimitMs, () => call(channel).catch(() => undefined));
      });
});
