import {
  KVService,
  type CompactionRequest,
  type DeleteRangeRequest,
  type LeaseGrantRequest,
  type LeaseKeepAliveRequest,
  type LeaseRevokeRequest,
  type LeaseTimeToLiveRequest,
  type PutRequest,
  type RangeRequest,
  type RangeResponse,
  type RequestOp,
  type TxnRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import { describeError, type EtcdClient } from '../../api/etcd/etcd-client.js';

/** The TTLs of the test are multiples of this, so no lease expires, and a remaining TTL can be rounded up. */
export const ttlUnitSeconds = 10_000n;

/** The methods, each with its response reduced to what the etcd API specifies. */
const methods = {
  range: (client: EtcdClient, request: RangeRequest) => client.range(request),
  put: (client: EtcdClient, request: PutRequest) => client.put(request),
  deleteRange: (client: EtcdClient, request: DeleteRangeRequest) => client.deleteRange(request),
  txn: (client: EtcdClient, request: TxnRequest) => client.txn(request),
  compact: (client: EtcdClient, request: CompactionRequest) => client.compact(request),
  leaseRevoke: (client: EtcdClient, request: LeaseRevokeRequest) => client.leaseRevoke(request),
  leaseKeepAlive: (client: EtcdClient, requests: LeaseKeepAliveRequest[]) => client.leaseKeepAlive(requests),

  /** The server chooses where a chunk ends. */
  rangeStream: async (client: EtcdClient, request: RangeRequest) => {
    const chunks: (RangeResponse | undefined)[] = [];
    for await (const chunk of client.stream(KVService.rangeStream, request)) chunks.push(chunk.rangeResponse);
    return { ...chunks.at(-1), kvs: chunks.flatMap((chunk) => chunk?.kvs ?? []) };
  },

  /** A lease whose id the server chose is revoked at once, because no later request could name it on both servers. */
  leaseGrant: async (client: EtcdClient, request: LeaseGrantRequest) => {
    const response = await client.leaseGrant(request);
    if (request.ID !== 0n) return response;
    await client.leaseRevoke(response);
    return { ...response, ID: response.ID > 0n ? 'positive' : response.ID };
  },

  /** The remaining TTL depends on the clock, and the keys have no order. */
  leaseTimeToLive: async (client: EtcdClient, request: LeaseTimeToLiveRequest) => {
    const { TTL, keys, ...rest } = await client.leaseTimeToLive(request);
    const roundedUp = TTL > 0n ? ((TTL + ttlUnitSeconds - 1n) / ttlUnitSeconds) * ttlUnitSeconds : TTL;
    return { ...rest, TTL: roundedUp, keys: keys.toSorted((one, other) => one.compare(other)) };
  },

  /** The order of leases that expire at almost the same time depends on the clock. */
  leaseLeases: async (client: EtcdClient, request: object) => {
    const { leases, ...rest } = await client.leaseLeases(request);
    return { ...rest, leases: leases.toSorted((one, other) => Number(one.ID - other.ID)) };
  },
};

type Methods = typeof methods;
export type Method = keyof Methods;
export type CallOf<Name extends Method> = {
  [Each in Name]: { readonly method: Each; readonly request: Parameters<Methods[Each]>[1] };
}[Name];
export type Call = CallOf<Method>;
export type ResponseOf<Name extends Method> = Awaited<ReturnType<Methods[Name]>>;

/** A call with its response, or with the code and the text of its error. */
export type Exchange = {
  [Name in Method]: CallOf<Name> & { readonly response: ResponseOf<Name> | string };
}[Method];

export async function send(client: EtcdClient, call: Call): Promise<Exchange> {
  const method = methods[call.method] as (client: EtcdClient, request: unknown) => Promise<unknown>;
  return { ...call, response: await method(client, call.request).catch(describeError) } as Exchange;
}

type Operation = NonNullable<RequestOp['request']>;

const nestedOperations = ({ success, failure }: TxnRequest): Operation[] =>
  [...success, ...failure].flatMap(({ request }) => {
    if (request === undefined) return [];
    return request.$case === 'requestTxn' ? [request, ...nestedOperations(request.value)] : [request];
  });

/** The operations of a call on keys. Those of a transaction include the transaction itself and all of its branches. */
export function operationsOf(call: Call): Operation[] {
  switch (call.method) {
    case 'range':
    case 'rangeStream':
      return [{ $case: 'requestRange', value: call.request }];
    case 'put':
      return [{ $case: 'requestPut', value: call.request }];
    case 'deleteRange':
      return [{ $case: 'requestDeleteRange', value: call.request }];
    case 'txn':
      return [{ $case: 'requestTxn', value: call.request }, ...nestedOperations(call.request)];
    default:
      return [];
  }
}

/** Whether a member may respond from its own state, which can lag behind the cluster. */
export function isLocal(call: Call): boolean {
  if (call.method === 'leaseKeepAlive') return call.request.some(({ ID }) => ID === 0n);
  const operations = operationsOf(call);
  return (
    operations.length > 0 &&
    operations
      .slice(call.method === 'txn' ? 1 : 0)
      .every(({ $case, value }) => $case === 'requestRange' && value.serializable)
  );
}

const identifyingFields = new Set(['clusterId', 'memberId', 'raftTerm']);

/** Writes a message as text without losing anything but the cluster id, the member id and the term. Default values are left out. */
export const show = (message: unknown): string =>
  JSON.stringify(message, function (this: Record<string, unknown>, name: string, value: unknown) {
    const original = this[name];
    const shown = Buffer.isBuffer(original) ? original.toString('latin1') : value;
    const isDefault = shown === '' || shown === false || shown === 0 || shown === 0n;
    if (identifyingFields.has(name) || (isDefault && !Array.isArray(this))) return undefined;
    return typeof shown === 'bigint' ? String(shown) : shown;
  });
