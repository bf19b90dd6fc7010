import { Metadata, ServerInterceptingCall, status, type ServerInterceptor } from '@grpc/grpc-js';
import { expect } from 'chai';
import { KVServiceService } from '../../gen/synod/kv/v1/kv.js';
import {
  Clerk,
  makeOmnipaxosPeer,
  makePaxosPeer,
  startPrimaryBackup,
  startReplica,
  startViewService,
  type StartReplicaOptions,
} from '../../src/index.js';
import { CallError } from '../../src/rpc/call-error.js';
import { untilAllServe } from '../support/all-serve.js';
import { freePorts } from '../support/free-ports.js';
import { RawClient } from '../support/raw-client.js';
import { rejection } from '../support/rejection.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

const limits = { timeoutMs: hangLimitMs };

/** Records the paths of calls, and passes everything on in a later turn. */
const deferring =
  (paths: Set<string>): ServerInterceptor =>
  ({ path }, call) => {
    const later = <Value>(value: Value, next: (value: Value) => void) => void setImmediate(next, value);
    paths.add(path);
    return new ServerInterceptingCall(call, {
      start: (next) => next({ onReceiveMetadata: later, onReceiveMessage: later }),
      sendMessage: later,
      sendStatus: later,
    });
  };

const authorizing: ServerInterceptor = (_method, call) =>
  new ServerInterceptingCall(call, {
    start: (next) =>
      next({
        onReceiveMetadata: (metadata, pass) => {
          if (metadata.get('authorization').includes('Bearer secret')) pass(metadata);
          else
            call.sendStatus({ code: status.UNAUTHENTICATED, details: 'no token', metadata: new Metadata() });
        },
      }),
  });

describe('the option serverInterceptors', () => {
  const running: { close(): unknown }[] = [];
  const keep = <Closable extends { close(): unknown }>(closable: Closable): Closable => {
    running.push(closable);
    return closable;
  };
  afterEach(async () => {
    for (const closable of running.splice(0).reverse()) await closable.close();
  });
  const peersOf = async (count: number) =>
    (await freePorts(count)).map((port, index) => ({ id: index + 1, address: `127.0.0.1:${port}` }));
  const single = async (options: Partial<StartReplicaOptions>) => {
    const replica = keep(await startReplica({ id: 1, peers: await peersOf(1), ...options }));
    await untilAllServe([replica]);
    return replica;
  };

  for (const [engine, peerMethod] of [
    ['paxos', '/synod.paxos.v1.PaxosPeerService/Accept'],
    ['omnipaxos', '/synod.omnipaxos.v1.OmniPaxosPeerService/Exchange'],
  ] as const) {
    it(`sees the calls of clients and peers of a cluster with ${engine}, and may defer them`, async () => {
      const paths = new Set<string>();
      const peers = await peersOf(2);
      const options = { peers, engine, electionTimeoutMs: 500, serverInterceptors: [deferring(paths)] };
      for (const { id } of peers) keep(await startReplica({ id, ...options }));
      const clerk = keep(new Clerk({ endpoints: peers.map(({ address }) => address), ...limits }));
      const changes = await clerk.watch('long');
      const keys = Array.from({ length: 20 }, (_, index) => `key ${index}`);
      await Promise.all(keys.map((key) => clerk.append(key, 'once')));
      expect(await Promise.all(keys.map((key) => clerk.get(key)))).to.deep.equal(keys.map(() => 'once'));
      const long = 'x'.repeat(500_000);
      await clerk.put('long', long);
      expect((await changes.next()).value).to.nested.include({ 'entry.value': long });
      await changes.return(undefined);
      const listed: string[] = [];
      for await (const { value } of clerk.list()) listed.push(value);
      expect(listed).to.deep.equal([...keys.map(() => 'once'), long]);
      expect([...paths]).to.include.members([
        peerMethod,
        KVServiceService.pipeline.path,
        '/etcdserverpb.Watch/Watch',
      ]);
    });
  }

  it('refuses calls by their metadata at both addresses, and turns the live page off', async () => {
    const replica = await single({ serverInterceptors: [authorizing] });
    for (const address of [replica.address, replica.peerAddress]) {
      const refused = await rejection(keep(new RawClient(address)).get({ key: 'k' }, limits), CallError);
      expect([refused.code, refused.message]).to.deep.equal(['UNAUTHENTICATED', 'no token']);
      await keep(new RawClient(address, 'secret')).get({ key: 'k' }, limits);
      for (const path of ['/', '/page/keys'])
        expect((await fetch(`http://${address}${path}`)).status).to.equal(403);
      expect((await fetch(`http://${address}/health`)).status).to.equal(200);
    }
  });

  it('changes decoded messages in the order of grpc-js, and describes the call', async () => {
    const events: string[] = [];
    const marking =
      (name: string): ServerInterceptor =>
      (_method, call) =>
        new ServerInterceptingCall(call, {
          start: (next) =>
            next({
              onReceiveMessage: ({ key }: { key: string }, pass) => pass({ key: `${key}${name}` }),
              onCancel: () => events.push(`end ${name}`),
            }),
          sendMessage: (reply: { value: string }, next) => next({ ...reply, value: `${reply.value}${name}` }),
        });
    const onGet =
      (interceptor: ServerInterceptor): ServerInterceptor =>
      (method, call) =>
        method.path === KVServiceService.get.path
          ? interceptor(method, call)
          : new ServerInterceptingCall(call);
    const describing: ServerInterceptor = (_method, call) => {
      const { remotePort, localPort } = call.getConnectionInfo();
      events.push(
        `${call.getHost()} ${localPort} ${call.getPeer() === `127.0.0.1:${remotePort}`} ${Number.isFinite(call.getDeadline())}`,
      );
      return new ServerInterceptingCall(call);
    };
    const { address } = await single({
      serverInterceptors: [describing, marking('1'), marking('2')].map(onGet),
    });
    await keep(new Clerk({ endpoints: [address], ...limits })).put('key12', 'value');
    events.length = 0;
    expect((await keep(new RawClient(address)).get({ key: 'key' }, limits)).value).to.equal('value21');
    await until('the interceptors see the end', hangLimitMs, () => events.includes('end 2') || undefined);
    expect(events).to.deep.equal([`${address} ${address.split(':')[1]} true true`, 'end 1', 'end 2']);
  });

  it('keeps the errors of handlers and of malformed requests', async () => {
    const client = keep(
      new RawClient((await single({ serverInterceptors: [deferring(new Set())] })).address),
    );
    const plain = keep(new RawClient((await single({})).address));
    const invalidUtf8 = Buffer.from([0x0a, 0x01, 0xff]);
    for (const request of [Buffer.alloc(0), invalidUtf8]) {
      const { code, reason } = await rejection(plain.bytes('Get')(request, limits), CallError);
      expect(await rejection(client.bytes('Get')(request, limits), CallError)).to.include({ code, reason });
    }
  });

  it('fails only the call whose interceptor throws', async () => {
    const throwing: ServerInterceptor = (_method, call) =>
      new ServerInterceptingCall(call, {
        start: (next) =>
          next({
            onReceiveMessage: (request: { key: string }, pass) => {
              if (request.key === 'bad') throw new Error('a fault of the program');
              pass(request);
            },
          }),
      });
    const client = keep(new RawClient((await single({ serverInterceptors: [throwing] })).address));
    expect((await rejection(client.get({ key: 'bad' }, limits), CallError)).message).to.equal(
      'an interceptor failed',
    );
    await client.get({ key: 'good' }, limits);
  });

  it('applies to the view service and to primary/backup servers', async () => {
    const paths = new Set<string>();
    const serverInterceptors = [deferring(paths)];
    const views = keep(
      await startViewService({ address: '127.0.0.1:0', deadPings: 1000, serverInterceptors }),
    );
    for (const { address } of await peersOf(2))
      keep(await startPrimaryBackup({ address, viewService: views.address, serverInterceptors }));
    await until('the backup has the state', hangLimitMs, () => views.view().isBackupReady || undefined);
    await keep(new Clerk({ viewService: views.address, ...limits })).put('key', 'value');
    expect([...paths]).to.include.members([
      '/synod.view.v1.ViewService/Ping',
      '/synod.backup.v1.BackupService/Forward',
    ]);
  });

  for (const [name, make] of Object.entries({ makePaxosPeer, makeOmnipaxosPeer })) {
    it(`applies to ${name}`, async () => {
      const paths = new Set<string>();
      const peers = await peersOf(2);
      for (const { id } of peers) {
        const { peer } = keep(await make({ peers, me: id, serverInterceptors: [deferring(paths)] }));
        if ('max' in peer) peer.start(0, Buffer.from('value'));
      }
      expect(await until('a peer calls', hangLimitMs, () => [...paths][0])).to.match(/PaxosPeerService/);
    });
  }
});
