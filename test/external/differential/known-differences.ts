import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  type DeleteRangeRequest,
  type RangeRequest,
  type RangeResponse,
  type TxnRequest,
  type TxnResponse,
} from '../../../gen/etcdserverpb/rpc.js';
import { compareNumber, put, puts, range, reads, removes, txn } from '../../api/etcd/etcd-client.js';
import { operationsOf, ttlUnitSeconds, type Call, type Exchange } from './calls.js';
import { valuesOf, type KnownState } from './requests.js';

/** A kind of call to which Synod responds differently. docs/reference/etcd-differences.md lists the same ones. */
export interface KnownDifference {
  readonly name: string;
  /** Whether a call is of this kind. The random test does not send it. */
  applies(call: Call, state: KnownState): boolean;
  /** A call of this kind after `examplePuts`, with a part of each response. */
  readonly example: { readonly call: Call; readonly etcd: string; readonly synod: string };
}

/** One key more than the first chunk of etcd's RangeStream holds, with values in the opposite order. */
const streamedPuts = Array.from({ length: 11 }, (_, index) => put(`0/${10 + index}`, `${99 - index}`));

export const exampleLease = { ID: 7n, TTL: ttlUnitSeconds };
export const examplePuts = [
  put('a', '3'),
  put('b', '2', { lease: exampleLease.ID }),
  put('c', '1'),
  ...streamedPuts,
];

export const nestingLimit = 49;

/** The number of transactions within each other, this one included. */
const depthOf = ({ success, failure }: TxnRequest): number =>
  1 +
  Math.max(
    0,
    ...[...success, ...failure].map(({ request }) =>
      request?.$case === 'requestTxn' ? depthOf(request.value) : 0,
    ),
  );

/** The nested transactions are in the branch that is not taken, so that the test can decode the response. */
export const transactionOfDepth = (depth: number): TxnRequest =>
  depth === 1
    ? txn([], [reads('a')])
    : txn([], [], [{ $case: 'requestTxn', value: transactionOfDepth(depth - 1) }]);

const compacted = 'required revision has been compacted';

const deletionsOf = (call: Call): DeleteRangeRequest[] =>
  operationsOf(call).flatMap(({ $case, value }) => ($case === 'requestDeleteRange' ? [value] : []));
const hasNoEnd = ({ rangeEnd }: DeleteRangeRequest): boolean => rangeEnd.toString() === '\0';

/** Whether a nested transaction has a deletion without an end beside another deletion. */
const hidesDeletion = (call: Call): boolean =>
  operationsOf(call)
    .slice(1)
    .some(({ $case, value }) => {
      const deletions = $case === 'requestTxn' ? deletionsOf({ method: 'txn', request: value }) : [];
      return deletions.length > 1 && deletions.some(hasNoEnd);
    });

/** Removes the leases that etcd 3.7 omits: those in a list with `keys_only`, unless it has read the values to sort them. */
export function omitLeases({ method, request, response }: Exchange): void {
  if (typeof response === 'string') return;
  if (method === 'range' || method === 'rangeStream') omitListedLeases(request, response);
  if (method === 'txn') omitNestedLeases(request, response);
}

function omitListedLeases({ keysOnly, sortTarget }: RangeRequest, { kvs }: Pick<RangeResponse, 'kvs'>): void {
  if (keysOnly && sortTarget !== SortTarget.VALUE) for (const kv of kvs) Object.assign(kv, { lease: 0n });
}

function omitNestedLeases({ success, failure }: TxnRequest, { succeeded, responses }: TxnResponse): void {
  for (const [index, { request }] of (succeeded ? success : failure).entries()) {
    const response = responses[index]?.response;
    if (request?.$case === 'requestRange' && response?.$case === 'responseRange')
      omitListedLeases(request.value, response.value);
    if (request?.$case === 'requestTxn' && response?.$case === 'responseTxn')
      omitNestedLeases(request.value, response.value);
  }
}

export const knownDifferences: readonly KnownDifference[] = [
  {
    // Earlier versions of etcd return the lease. The random test sends these lists, and compares them after `omitLeases`.
    name: 'a key with a lease in a list with keys_only',
    applies: () => false,
    example: {
      call: { method: 'range', request: range('b', '', { keysOnly: true }) },
      etcd: '"version":"1"}',
      synod: '"lease":"7"',
    },
  },
  {
    // etcd cuts the range before it sorts, and so returns the wrong keys.
    name: 'a range with a limit and a sort target, but no sort order',
    applies: (call) =>
      operationsOf(call).some(
        ({ $case, value }) =>
          $case === 'requestRange' &&
          value.limit > 0n &&
          value.sortOrder === SortOrder.NONE &&
          value.sortTarget !== SortTarget.KEY,
      ),
    example: {
      call: { method: 'range', request: range('a', 'z', { limit: 1n, sortTarget: SortTarget.VALUE }) },
      etcd: '"key":"b"',
      synod: '"key":"c"',
    },
  },
  {
    // etcd sorts each chunk, and continues behind its last key, so it repeats or skips keys.
    name: 'a RangeStream of more than 10 keys with a sort target, but no sort order',
    applies: ({ method, request }) =>
      method === 'rangeStream' &&
      request.sortOrder === SortOrder.NONE &&
      request.sortTarget !== SortTarget.KEY &&
      // Of the ranges of the random test, only that of all keys can have so many.
      request.key.toString() === '\0' &&
      request.rangeEnd.toString() === '\0',
    example: {
      call: { method: 'rangeStream', request: range('0/', '00', { sortTarget: SortTarget.VALUE }) },
      etcd: '"count":"19"',
      synod: '"count":"11"',
    },
  },
  {
    // The decoder accepts 100 messages within each other, and each transaction takes two.
    name: 'a deeply nested transaction',
    applies: (call) => call.method === 'txn' && depthOf(call.request) > nestingLimit,
    example: {
      call: { method: 'txn', request: transactionOfDepth(nestingLimit + 1) },
      etcd: '"succeeded":true',
      synod: 'recursion limit exceeded',
    },
  },
  {
    // The API specifies the current revision, which etcd itself reads outside a transaction.
    name: 'a range at a negative revision in a transaction',
    applies: (call) =>
      call.method === 'txn' &&
      operationsOf(call).some(({ $case, value }) => $case === 'requestRange' && value.revision < 0n),
    example: {
      call: { method: 'txn', request: txn([], [reads('a', '', { revision: -2n })]) },
      etcd: compacted,
      synod: '"key":"a"',
    },
  },
  {
    // A condition that the server does not understand must not let a write pass.
    name: 'a compare with an unknown result or target',
    applies: (call) =>
      operationsOf(call).some(
        ({ $case, value }) =>
          $case === 'requestTxn' &&
          value.compare.some(
            ({ result, target }) =>
              !valuesOf(CompareResult).includes(result) || !valuesOf(CompareTarget).includes(target),
          ),
      ),
    example: {
      call: {
        method: 'txn',
        request: txn([{ ...compareNumber('a', 'version', '=', 7), result: CompareResult.UNRECOGNIZED }], []),
      },
      etcd: '"succeeded":true',
      synod: 'invalid compare',
    },
  },
  {
    // The error is the recorded result of a logged command, so only a new state version can change it.
    name: 'a put with ignore_value whose key and lease are both missing',
    applies: (call, { kvs, leases }) =>
      operationsOf(call).some(
        ({ $case, value }) =>
          $case === 'requestPut' &&
          value.ignoreValue &&
          value.lease !== 0n &&
          !leases.has(value.lease) &&
          !kvs.some(({ key }) => key.equals(value.key)),
      ),
    example: {
      call: { method: 'put', request: put('d', '', { ignoreValue: true, lease: 9n }) },
      etcd: 'requested lease not found',
      synod: 'key not found',
    },
  },
  {
    // It removes nothing. To accept it once, the replicated state would have to record it.
    name: 'a first compaction at revision 0',
    applies: (call, { compactRevision }) =>
      call.method === 'compact' && call.request.revision === 0n && compactRevision === 0n,
    example: {
      call: { method: 'compact', request: { revision: 0n, physical: false } },
      etcd: '"revision":"15"',
      synod: compacted,
    },
  },
  {
    // etcd's check for duplicates overlooks a deletion without an end, and in a nested transaction sometimes those beside it. Synod
    // accepts plain puts into such a range too, but not a put whose value or lease may have been deleted, which etcd cannot run.
    name: 'some duplicate keys in a transaction that deletes a range without an end',
    applies: (call) =>
      hidesDeletion(call) ||
      (deletionsOf(call).some(hasNoEnd) &&
        operationsOf(call).some(
          ({ $case, value }) => $case === 'requestPut' && (value.ignoreValue || value.ignoreLease),
        )),
    example: {
      call: { method: 'txn', request: txn([], [puts('c', '', { ignoreValue: true }), removes('c', '\0')]) },
      etcd: '"deleted":"1"',
      synod: 'duplicate key',
    },
  },
];
