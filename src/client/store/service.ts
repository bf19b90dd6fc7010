import { Metadata, type Client, type MethodDefinition } from '@grpc/grpc-js';
import {
  ClusterService as clusters,
  KVService as keyValues,
  LeaseService as leases,
  WatchService as watches,
  type WatchRequest,
  type WatchResponse,
} from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService } from '../../../gen/synod/kv/v1/kv.js';
import type { Call, CallOptions, OpenDuplex } from '../../rpc/call.js';
import { CallError } from '../../rpc/call-error.js';
import { duplexCall, streamWith, unaryCall } from '../../rpc/channel.js';
import { noDescription, type StoreConnection } from './requests.js';
import {
  changesFromWire,
  countOf,
  leaseFromWire,
  pageFromWire,
  positionFromWire,
  queryToWire,
  renewalFromWire,
  transactionFromWire,
  transactionToWire,
  watchToWire,
} from './wire.js';

/** Header of clients of etcd: a replica ends the stream if it has no leader, and would therefore be silent. */
const requiresLeader = new Metadata();
requiresLeader.set('hasleader', 'true');

/** How the requests of a client reach a replica. */
export interface StoreTransport {
  unary<Request, Response>(method: MethodDefinition<Request, Response>): Call<Request, Response>;
  /** Sends the only request of a stream that needs a leader, and returns its responses. */
  stream<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: Request,
    options: Partial<Pick<CallOptions, 'signal' | 'timeoutMs'>>,
  ): AsyncIterable<Response>;
}

export const transportOver = (channel: Client): StoreTransport => ({
  unary: (method) => unaryCall(channel, method),
  stream: (method, request, { signal, timeoutMs }) =>
    duplexCall(channel, method, [request], requiresLeader, signal, timeoutMs),
});

export const watchStreamsOver = (channel: Client): OpenDuplex<WatchRequest, WatchResponse> =>
  streamWith(channel, watches.watch, requiresLeader);

export type OpenWatch = (
  request: WatchRequest,
  signal: CallOptions['signal'],
) => AsyncIterable<WatchResponse>;

/** The versioned store of a replica, through its etcd API. */
export function storeOver(
  transport: StoreTransport,
  openWatch: OpenWatch = (request, signal) => transport.stream(watches.watch, request, { signal }),
): StoreConnection {
  const call = <Request, Reply>(method: MethodDefinition<Request, Reply>) => transport.unary(method);
  const [range, txn] = [call(keyValues.range), call(keyValues.txn)];
  const [grant, revoke] = [call(leases.leaseGrant), call(leases.leaseRevoke)];
  const [timeToLive, list] = [call(leases.leaseTimeToLive), call(leases.leaseLeases)];
  const watch: StoreConnection['watch'] = async function* (request, { signal, onOpen }) {
    for await (const response of openWatch(watchToWire(request), signal)) {
      const changes = changesFromWire(response);
      if (changes === undefined) await onOpen?.(positionFromWire(response.header));
      else yield changes;
    }
  };
  const describe = call(KVServiceService.describe);
  return {
    describe: (request, options) =>
      describe(request, options).catch((error: unknown) => {
        // Behind a proxy, etcd can replace Synod without a new connection.
        if (error instanceof CallError && error.code === 'UNIMPLEMENTED') return noDescription;
        throw error;
      }),
    query: async (query, options) => pageFromWire(await range(queryToWire(query), options)),
    transact: async (transaction, options) => {
      const request = transactionToWire(transaction);
      const key = request.success.length + request.failure.length === 0 ? request.compare[0]?.key : undefined;
      if (key === undefined) return transactionFromWire(await txn(request, options));
      // A store takes a transaction without steps for serializable, and could compare outdated keys.
      return {
        ...transactionFromWire(await txn({ ...request, failure: [countOf(key)] }, options)),
        results: [],
      };
    },
    grantLease: async (ttlSeconds, options) =>
      String((await grant({ TTL: BigInt(ttlSeconds), ID: 0n }, options)).ID),
    revokeLease: async (id, options) => {
      await revoke({ ID: BigInt(id) }, options);
    },
    renewLease: (id, options) => renewLease(transport, id, options),
    findLease: async (id, options) =>
      leaseFromWire(await timeToLive({ ID: BigInt(id), keys: true }, options)),
    listLeases: async (_request, options) => (await list({}, options)).leases.map(({ ID }) => String(ID)),
    watch,
  };
}

async function renewLease(transport: StoreTransport, id: string, options: CallOptions): Promise<number> {
  for await (const reply of transport.stream(leases.leaseKeepAlive, { ID: BigInt(id) }, options))
    return renewalFromWire(reply);
  throw new CallError({
    code: 'UNAVAILABLE',
    reason: 'UNKNOWN',
    message: 'the stream was closed before a response was received',
  });
}

/** Asks a replica for the addresses of all members; see `ReplicaConnection.listMembers`. */
export function memberListCall(transport: StoreTransport): Call<void, readonly (string | undefined)[]> {
  const memberList = transport.unary(clusters.memberList);
  return async (_request, options) => {
    const { members } = await memberList({ linearizable: true }, options);
    return members.map(({ clientURLs: [url] }) => url?.replace(/^https?:\/\//, ''));
  };
}
