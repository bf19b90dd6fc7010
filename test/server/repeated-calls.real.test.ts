import { Metadata, type Client } from '@grpc/grpc-js';
import { expect } from 'chai';
import type { AppendRequest, AppendResponse } from '../../gen/synod/kv/v1/kv.js';
import { KVServiceService as definition } from '../../gen/synod/kv/v1/kv.js';
import { startPrimaryBackup, startViewService } from '../../src/index.js';
import { parseAddress } from '../../src/rpc/address.js';
import { CallError } from '../../src/rpc/call-error.js';
import { openChannel } from '../../src/rpc/channel.js';
import { fromServiceError } from '../../src/rpc/status.js';
import { EtcdClient, failure, put, puts, range, reads, txn } from '../api/etcd/etcd-client.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { RawClient, callOptions } from '../support/raw-client.js';
import { rejection } from '../support/rejection.js';

/** Sends an Append with a request id. */
function append(channel: Client, request: Omit<AppendRequest, 'session'>, requestId: string): Promise<void> {
  const { path, requestSerialize, responseDeserialize } = definition.append;
  const metadata = new Metadata();
  metadata.set('synod-request-id', requestId);
  return new Promise((resolve, reject) => {
    channel.makeUnaryRequest<AppendRequest, AppendResponse>(
      path,
      requestSerialize,
      responseDeserialize,
      { ...request, session: undefined },
      metadata,
      { deadline: Date.now() + callOptions.timeoutMs },
      (error) => (error === null ? resolve() : reject(fromServiceError(error))),
    );
  });
}

describe('copies of a call with a request id', () => {
  let cluster: LocalCluster;
  const closing: { close(): void }[] = [];
  const opened = <Closable extends { close(): void }>(one: Closable): Closable => {
    closing.push(one);
    return one;
  };
  /** A client of each replica, whose calls all have this id. */
  const clientsWith = (requestId: string): readonly EtcdClient[] =>
    cluster.endpoints.map((endpoint) => opened(new EtcdClient(endpoint, { 'synod-request-id': requestId })));

  before(async () => {
    cluster = await startLocalCluster(3);
  });
  after(async () => {
    for (const one of closing) one.close();
    await cluster.close();
  });

  it('run once, whichever replicas receive them at the same time', async () => {
    const channels = cluster.endpoints.map((endpoint) => opened(openChannel(parseAddress(endpoint))));
    const copies = [...channels, ...channels].map((channel) =>
      append(channel, { key: 'k', value: 'x' }, 'a'),
    );
    await Promise.all(copies);
    await append(channels[0]!, { key: 'k', value: 'x' }, 'b');
    const client = opened(new RawClient(cluster.endpoints[1]!));
    expect((await client.get({ key: 'k' }, callOptions)).value).to.equal('xx');
    const error = await rejection(append(channels[0]!, { key: 'k', value: 'y' }, 'a'), CallError);
    expect([error.code, error.reason]).to.deep.equal(['INVALID_ARGUMENT', 'REQUEST_ID_REUSED']);
    const tooLong = await rejection(
      append(channels[0]!, { key: 'k', value: 'y' }, 'i'.repeat(129)),
      CallError,
    );
    expect([tooLong.code, tooLong.reason]).to.deep.equal(['INVALID_ARGUMENT', 'BAD_REQUEST']);
  });

  it('get the reply of the first one in the etcd API, with what it read', async () => {
    const request = txn([], [reads('t'), puts('t', 'new')]);
    const [first, ...others] = clientsWith('transaction');
    const reply = await first!.txn(request);
    const anonymous = opened(new EtcdClient(cluster.endpoints[0]!));
    await anonymous.put(put('t', 'later'));
    for (const other of others) {
      const { header, ...copy } = await other.txn(request);
      expect(copy).to.deep.equal({ succeeded: reply.succeeded, responses: reply.responses });
      expect(header!.revision).to.equal(reply.header!.revision);
    }
    const { kvs } = await anonymous.range(range('t'));
    expect(kvs[0]!.value.toString()).to.equal('later');
  });

  it('grant the same lease', async () => {
    const clients = clientsWith('lease');
    const granted = await Promise.all(clients.map((client) => client.leaseGrant({ TTL: 60n, ID: 0n })));
    expect(new Set(granted.map(({ ID }) => ID)).size).to.equal(1);
  });

  it('are refused by primary-backup, which does not recognize them', async () => {
    const views = await startViewService({ address: '127.0.0.1:0', pingIntervalMs: 20 });
    const server = await startPrimaryBackup({
      address: '127.0.0.1:0',
      viewService: views.address,
      pingIntervalMs: 20,
    });
    try {
      const channel = opened(openChannel(parseAddress(server.address)));
      const error = await rejection(append(channel, { key: 'k', value: 'x' }, 'a'), CallError);
      expect([error.code, error.reason]).to.deep.equal(['UNIMPLEMENTED', 'NOT_AVAILABLE']);
    } finally {
      await server.close();
      await views.close();
    }
  });

  it('do not run for requests that only read', async () => {
    const [client] = clientsWith('read');
    expect(await failure(client!.range(range('k')))).to.equal('no error');
    expect(await failure(client!.range(range('t')))).to.equal('no error');
  });
});
