import { Metadata, type Client, type MethodDefinition } from '@grpc/grpc-js';
import {
  ClusterService as clusters,
  KVService as keyValues,
  LeaseService as leases,
  WatchService as watches,
} from '../../gen/etcdserverpb/rpc.js';
import type { Call, CallOptions, StreamCall } from '../rpc/call.js';
import { CallError } from '../rpc/call-error.js';
import { duplexCall, unaryCall } from '../rpc/channel.js';
import type { StoreConnection, Watch, WatchedChanges } from './store.js';
import {
  changesFromWire,
  leaseFromWire,
  pageFromWire,
  queryToWire,
  renewalFromWire,
  transactionFromWire,
  transactionToWire,
  watchToWire,
} from './store-wire.js';

/** Header of clients of etcd: a replica ends the stream if it has no leader, and would therefore be silent. */
const requiresLeader = new Metadata();
requiresLeader.set('hasleader', 'true');

/** The versioned store of the replica at the other end of a channel, through its etcd API. */
export function storeConnection(channel: Client): StoreConnection {
  const call = <Request, Reply>(method: MethodDefinition<Request, Reply>) => unaryCall(channel, method);
  const [range, txn] = [call(keyValues.range), call(keyValues.txn)];
  const [grant, revoke] = [call(leases.leaseGrant), call(leases.leaseRevoke)];
  const [timeToLive, list] = [call(leases.leaseTimeToLive), call(leases.leaseLeases)];
  const watch: StreamCall<Watch, WatchedChanges> = async function* (request, { signal }) {
    const requests = [watchToWire(request)];
    for await (const response of duplexCall(channel, watches.watch, requests, requiresLeader, signal)) {
      const changes = changesFromWire(response);
      if (changes !== undefined) yield changes;
    }
  };
  return {
    query: async (query, options) => pageFromWire(await range(queryToWire(query), options)),
    transact: async (transaction, options) =>
      transactionFromWire(await txn(transactionToWire(transaction), options)),
    grantLease: async (ttlSeconds, options) =>
      String((await grant({ TTL: BigInt(ttlSeconds), ID: 0n }, options)).ID),
    revokeLease: async (id, options) => {
      await revoke({ ID: BigInt(id) }, options);
    },
    renewLease: (id, options) => renewLease(channel, id, options),
    findLease: async (id, options) =>
      leaseFromWire(await timeToLive({ ID: BigInt(id), keys: true }, options)),
    listLeases: async (_request, options) => (await list({}, options)).leases.map(({ ID }) => String(ID)),
    watch,
  };
}

/** Sends the only request of a stream. */
async function renewLease(channel: Client, id: string, { signal, timeoutMs }: CallOptions): Promise<number> {
  const requests = [{ ID: BigInt(id) }];
  for await (const reply of duplexCall(
    channel,
    leases.leaseKeepAlive,
    requests,
    requiresLeader,
    signal,
    timeoutMs,
  ))
    return renewalFromWire(reply);
  throw new CallError({
    code: 'UNAVAILABLE',
    reason: 'UNKNOWN',
    message: 'the stream was closed before a response was received',
  });
}

/** Asks a replica for the addresses of all members; see `ReplicaConnection.listMembers`. */
export function memberListCall(channel: Client): Call<void, readonly (string | undefined)[]> {
  const memberList = unaryCall(channel, clusters.memberList);
  return async (_request, options) => {
    const { members } = await memberList({ linearizable: true }, options);
    return members.map(({ clientURLs: [url] }) => url?.replace(/^https?:\/\//, ''));
  };
}
