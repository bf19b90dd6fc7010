import { KVService as keyValues } from '../../../gen/etcdserverpb/rpc.js';
import type { MethodContext } from '../../api/call/context.js';
import type { MethodTable } from '../../api/table.js';
import { storeOver } from '../../client/store/service.js';
import { queryToWire, transactionToWire } from '../../client/store/wire.js';
import type { StoreConnection } from '../../client/store/requests.js';
import type { Call } from '../../rpc/call.js';
import type { Request, Result } from '../../state/operation.js';
import type { ApiTransport } from './api-transport.js';

/** The versioned store of a replica. Unlike a clerk, it sends a single put or deletion as etcd clients do, without a transaction. */
export function etcdConnection(transport: ApiTransport): StoreConnection {
  const store = storeOver(transport);
  const [put, deleteRange] = [transport.unary(keyValues.put), transport.unary(keyValues.deleteRange)];
  const transact: StoreConnection['transact'] = async (transaction, options) => {
    const { compare, success } = transactionToWire(transaction);
    const only = compare.length === 0 && success.length === 1 ? success[0]?.request : undefined;
    if (only?.$case === 'requestPut') {
      const { header } = await put(only.value, options);
      return { succeeded: true, revision: Number(header?.revision), results: [undefined] };
    }
    if (only?.$case !== 'requestDeleteRange') return store.transact(transaction, options);
    const { header, deleted } = await deleteRange(only.value, options);
    return { succeeded: true, revision: Number(header?.revision), results: [Number(deleted)] };
  };
  return { ...store, transact };
}

/** Compacts the history at a revision, as etcd's operators do. */
export const compaction =
  (transport: ApiTransport): Call<number, unknown> =>
  (revision, options) =>
    transport.unary(keyValues.compact)({ revision: BigInt(revision), physical: false }, options);

/** Executes a get or a put with the smallest request of the etcd API. Returns undefined for other requests. */
export function executeWithEtcd(
  table: MethodTable,
  request: Request,
  context: MethodContext,
): Promise<Result> | undefined {
  if (request.kind !== 'operation') return undefined;
  const { operation } = request;
  if (operation.kind === 'get') {
    const range = queryToWire({ keys: operation.key, limit: 0, revision: undefined, keysOnly: false });
    return table.call(keyValues.range, range, context).then(({ kvs: [found] }) => ({
      kind: 'get',
      value: found?.value.toString() ?? '',
      found: found !== undefined,
    }));
  }
  if (operation.kind !== 'put') return undefined;
  const put = {
    ...{ key: Buffer.from(operation.key), value: Buffer.from(operation.value) },
    ...{ lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false },
  };
  return table.call(keyValues.put, put, context).then(() => ({ kind: 'put' }));
}
