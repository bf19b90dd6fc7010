import { Metadata, type Client, type MethodDefinition } from '@grpc/grpc-js';
import { expect } from 'chai';
import { KVService as etcd } from '../../gen/etcdserverpb/rpc.js';
import { KVServiceService as texts } from '../../gen/synod/kv/v1/kv.js';
import { KVService as once, LeaseService as onceLeases } from '../../gen/synod/once/v1/once.js';
import { parseAddress } from '../../src/rpc/address.js';
import { CallError } from '../../src/rpc/call-error.js';
import { openChannel } from '../../src/rpc/channel.js';
import { fromServiceError } from '../../src/rpc/status.js';
import { put, puts, range, reads, txn } from '../api/etcd/etcd-client.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { callOptions } from '../support/raw-client.js';
import { rejection } from '../support/rejection.js';

describe('a call that states its start', () => {
  let cluster: LocalCluster;
  let channels: Client[] = [];

  function call<Request, Response>(
    { path, requestSerialize, responseDeserialize }: MethodDefinition<Request, Response>,
    request: Request,
    { id, start, replica = 0 }: { id?: string; start?: number | string; replica?: number } = {},
  ): Promise<Response> {
    const metadata = new Metadata();
    if (id !== undefined) metadata.set('synod-request-id', id);
    if (start !== undefined) metadata.set('synod-request-start', String(start));
    const options = { deadline: Date.now() + callOptions.timeoutMs };
    return new Promise((resolve, reject) => {
      channels[replica]!.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        request,
        metadata,
        options,
        (error, response) => (error === null ? resolve(response!) : reject(fromServiceError(error))),
      );
    });
  }

  const refusal = async (pending: Promise<unknown>) => {
    const { code, reason } = await rejection(pending, CallError);
    return `${code} ${reason}`;
  };
  const versionOf = async (key: string) => (await call(etcd.range, range(key))).kvs[0]?.version ?? 0n;

  before(async () => {
    cluster = await startLocalCluster(3);
    channels = cluster.endpoints.map((endpoint) => openChannel(parseAddress(endpoint)));
  });
  after(async () => {
    for (const channel of channels) channel.close();
    await cluster.close();
  });

  it('runs once at any replica, under both names of its method, and even with a new start', async () => {
    const key = { id: 'same', start: Date.now() };
    const responses = await Promise.all([
      ...[0, 1, 2].map((replica) => call(once.put, put('a', 'x'), { ...key, replica })),
      call(etcd.put, put('a', 'x'), key),
      call(once.put, put('a', 'x'), { ...key, start: key.start + 1000 }),
    ]);
    expect(new Set(responses.map(({ header }) => header!.revision)).size).to.equal(1);
    expect(await versionOf('a')).to.equal(1n);
  });

  it('grants the same lease in each attempt', async () => {
    const grant = (start: number) =>
      call(onceLeases.leaseGrant, { TTL: 60n, ID: 0n }, { id: 'lease', start });
    expect((await grant(Date.now() - 1000)).ID).to.equal((await grant(Date.now())).ID);
  });

  it('is not executed without both metadata, or with a start that is no time or in the future', async () => {
    const now = Date.now();
    for (const key of [{}, { id: 'b' }, { start: now }, { id: '', start: now }])
      expect(await refusal(call(once.put, put('b', 'x'), key))).to.equal('INVALID_ARGUMENT BAD_REQUEST');
    for (const start of [Math.floor(now / 1000), now * 1000, `${now}.5`, `-${now}`, new Date().toISOString()])
      expect(await refusal(call(etcd.put, put('b', 'x'), { id: 'b', start }))).to.equal(
        'INVALID_ARGUMENT BAD_REQUEST',
      );
    expect(await refusal(call(etcd.put, put('b', 'x'), { start: now }))).to.equal(
      'INVALID_ARGUMENT BAD_REQUEST',
    );
    expect(await refusal(call(once.put, put('b', 'x'), { id: 'b', start: now + 3_600_000 }))).to.equal(
      'FAILED_PRECONDITION START_IN_FUTURE',
    );
    expect(await versionOf('b')).to.equal(0n);
  });

  it('does not run again when long responses have displaced its own, nor does a call with an id alone', async () => {
    const putHash = (id: string, start?: number) =>
      call(texts.putHash, { key: 'long', value: id, session: undefined }, start ? { id, start } : { id });
    const start = Date.now();
    for (let count = 0; count < 20; count += 1) {
      await call(etcd.put, put('long', 'v'.repeat(1e6)));
      await putHash(`hash-${count}`, count === 0 ? start : undefined);
    }
    expect(await refusal(putHash('hash-0', start))).to.equal('FAILED_PRECONDITION RESPONSE_LOST');
    expect(await refusal(putHash('hash-1'))).to.equal('FAILED_PRECONDITION RESPONSE_LOST');
    expect((await putHash('hash-19')).previousValue).to.have.length(1e6);
    expect(await versionOf('long')).to.equal(40n);
  });

  it('gets a final error if what it read has been compacted', async () => {
    const key = { id: 'compacted', start: Date.now() };
    const request = txn([], [reads('c'), puts('c', 'new')]);
    await call(once.txn, request, key);
    const { header } = await call(etcd.put, put('c', 'later'));
    await call(once.compact, { revision: header!.revision, physical: true }, { ...key, id: 'compact' });
    expect(await refusal(call(once.txn, request, key))).to.equal('FAILED_PRECONDITION RESPONSE_LOST');
    expect(await versionOf('c')).to.equal(2n);
  });
});
