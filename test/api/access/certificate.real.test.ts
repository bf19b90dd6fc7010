import { Client, credentials } from '@grpc/grpc-js';
import { expect } from 'chai';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { createServer, type Server } from 'node:tls';
import { AccessControl } from '../../../src/api/access/access-control.js';
import { AccessFile } from '../../../src/api/access/access-file.js';
import { parsePolicy } from '../../../src/api/access/policy-document.js';
import { toEtcdError } from '../../../src/api/etcd/errors.js';
import { unary } from '../../../src/api/call/method.js';
import { recordCertificateName } from '../../../src/rpc/certificate-name.js';
import { Server as RpcServer } from '../../../src/rpc/server.js';
import { mount } from '../../../src/server/services/mount.js';
import { GrpcServer } from '../../../src/grpc-server/server.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { unaryCall } from '../../../src/rpc/channel.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { rawMethod } from '../../support/raw-method.js';
import { rejection } from '../../support/rejection.js';
import { hangLimitMs } from '../../support/run-settings.js';

const fixture = (name: string): Buffer => readFileSync(`test/fixtures/tls/${name}.pem`);
const trusted = { cert: fixture('certificate'), key: fixture('key') };
/** Has the same names, but another issuer. */
const untrusted = { cert: fixture('stranger-certificate'), key: fixture('stranger-key') };

const path = '/synod.inspect.v1.InspectService/GetStatus';
const etcdPath = '/etcdserverpb.Maintenance/Status';
const fileWith = (name: string): string => JSON.stringify({ users: { [name]: { roles: [] } } });

describe('the certificate of a client', () => {
  let file: AccessFile;
  let grpc: GrpcServer;
  let listener: Server;

  beforeEach(async () => {
    file = new AccessFile('access.json', fileWith('localhost'), silentLogger);
    grpc = new GrpcServer({ receiveLimitBytes: 1000, maxConcurrentStreams: 10 });
    const reply = Buffer.from('welcome');
    const server = Object.assign(new RpcServer(), { add: grpc.add.bind(grpc) });
    const welcome = unary(
      { ...rawMethod(path), readKnown: (bytes) => bytes },
      { permission: 'user' },
      () => reply,
    );
    const ofEtcd = { ...welcome, path: etcdPath, toError: toEtcdError };
    mount(server, [welcome, ofEtcd], { access: new AccessControl(file) });
    const options = {
      ...trusted,
      ca: trusted.cert,
      ALPNProtocols: ['h2'],
      requestCert: true,
      rejectUnauthorized: false,
    };
    listener = createServer(options, (socket) => {
      recordCertificateName(socket);
      grpc.accept(socket);
    }).listen(0, '127.0.0.1');
    await once(listener, 'listening');
  });
  afterEach(async () => {
    listener.close();
    await grpc.close(0);
  });

  const connect = (own?: typeof trusted): Client => {
    const { port } = listener.address() as AddressInfo;
    return new Client(
      `localhost:${port}`,
      own === undefined
        ? credentials.createSsl(trusted.cert)
        : credentials.createSsl(trusted.cert, own.key, own.cert),
      { 'grpc.use_local_subchannel_pool': 1 },
    );
  };
  const call = (client: Client, called = path) =>
    unaryCall(client, rawMethod(called))(Buffer.alloc(0), { timeoutMs: hangLimitMs }).then(String);

  it('names the user, until the user is removed', async () => {
    const client = connect(trusted);
    expect(await call(client)).to.equal('welcome');
    file.policy = parsePolicy(fileWith('another'));
    const error = await rejection(call(client), CallError);
    expect([error.code, error.reason]).to.deep.equal(['UNAUTHENTICATED', 'INVALID_CREDENTIALS']);
    expect(error.message).to.include('"localhost"');
    const { code, message } = await rejection(call(client, etcdPath), CallError);
    expect([code, message]).to.deep.equal(['UNAUTHENTICATED', 'etcdserver: permission denied']);
    client.close();
  });

  for (const [title, own] of [
    ['is required without a token', undefined],
    ['names no user if its issuer is not trusted', untrusted],
  ] as const) {
    it(title, async () => {
      const client = connect(own);
      const error = await rejection(call(client), CallError);
      expect(error.code).to.equal('UNAUTHENTICATED');
      expect(error.message).to.equal('a token or a client certificate is required');
      client.close();
    });
  }
});
