import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  WatchCreateRequest_FilterType as FilterType,
  type PutRequest,
  type RangeRequest,
  type RangeResponse,
  type TxnRequest,
  type TxnResponse,
  type WatchCreateRequest,
  type WatchRequest,
  type WatchResponse,
} from '../../../gen/etcdserverpb/rpc.js';
import { Event_EventType as EventType, type Event } from '../../../gen/mvccpb/kv.js';
import type { Exchange, Method, ResponseOf } from './calls.js';
import { valuesOf, type KnownState } from './requests.js';

/** Named conditions, each of which a run must meet at least once. */
type Cases<Arguments extends unknown[]> = Record<string, (...seen: Arguments) => boolean>;

const isFromKey = (rangeEnd: Buffer): boolean => rangeEnd.toString() === '\0';

const rangeCases: Cases<[RangeRequest, RangeResponse]> = {
  'one key': ({ rangeEnd }, { count }) => rangeEnd.length === 0 && count === 1n,
  'a missing key': ({ rangeEnd }, { count }) => rangeEnd.length === 0 && count === 0n,
  'an interval': ({ rangeEnd }, { count }) => !isFromKey(rangeEnd) && count > 1n,
  'from a key': ({ key, rangeEnd }, { count }) => !isFromKey(key) && isFromKey(rangeEnd) && count > 1n,
  'all keys': ({ key, rangeEnd }, { count }) => isFromKey(key) && isFromKey(rangeEnd) && count > 1n,
  'an end before the key': ({ key, rangeEnd }) => rangeEnd[0]! > 0 && rangeEnd.compare(key) < 0,
  'a limit': (_, { more }) => more,
  'a past revision': ({ revision }, { header, count }) =>
    revision > 0n && revision < header!.revision && count > 0n,
  'a negative revision': ({ revision }) => revision < 0n,
  keys_only: ({ keysOnly }, { kvs }) => keysOnly && kvs.length > 0,
  'keys_only with a lease': ({ keysOnly }, { kvs }) => keysOnly && kvs.some(({ lease }) => lease !== 0n),
  count_only: ({ countOnly }, { count }) => countOnly && count > 0n,
  serializable: ({ serializable }, { count }) => serializable && count > 0n,
};
for (const bound of ['minModRevision', 'maxModRevision', 'minCreateRevision', 'maxCreateRevision'] as const) {
  rangeCases[bound] = (request, { kvs, more, count }) =>
    request[bound] !== 0n && !more && kvs.length > 0 && kvs.length < count;
}
for (const order of valuesOf(SortOrder)) {
  for (const target of valuesOf(SortTarget)) {
    rangeCases[`sorted ${SortOrder[order]} by ${SortTarget[target]}`] = (
      { sortOrder, sortTarget },
      { kvs },
    ) => sortOrder === order && sortTarget === target && kvs.length > 1;
  }
}

const putCases: Cases<[PutRequest, ResponseOf<'put'>]> = {
  prev_kv: (_, { prevKv }) => prevKv !== undefined,
  'prev_kv of a new key': (request, { prevKv }) => request.prevKv && prevKv === undefined,
  ignore_value: ({ ignoreValue }) => ignoreValue,
  ignore_lease: ({ ignoreLease }) => ignoreLease,
  'a lease': ({ lease }) => lease !== 0n,
  'an empty value': ({ value, ignoreValue }) => value.length === 0 && !ignoreValue,
  'binary key and value': ({ key, value }) => key.includes(0xff) && value.includes(0xff),
};

const transactionCases: Cases<[TxnRequest, TxnResponse]> = {
  'a compare of a range': ({ compare }) => compare.some(({ rangeEnd }) => rangeEnd.length > 0),
  'several compares that hold': ({ compare }, { succeeded }) => compare.length > 1 && succeeded,
  'the most operations': (_, { responses }) => responses.length === 128,
  'a nested failure': (_, { responses }) =>
    responses.some(({ response }) => response?.$case === 'responseTxn' && !response.value.succeeded),
  'two levels of nesting': (_, { responses }) =>
    responses.some(
      ({ response }) =>
        response?.$case === 'responseTxn' &&
        response.value.responses.some((inner) => inner.response?.$case === 'responseTxn'),
    ),
  'a read of its own write': (_, { header, responses }) =>
    responses.some(({ response }) => response?.$case === 'responsePut') &&
    responses.some(
      ({ response }) =>
        response?.$case === 'responseRange' &&
        response.value.kvs.some(({ modRevision }) => modRevision === header!.revision),
    ),
};
for (const target of valuesOf(CompareTarget)) {
  for (const result of valuesOf(CompareResult)) {
    for (const holds of [true, false]) {
      transactionCases[`${CompareTarget[target]} ${CompareResult[result]} is ${holds}`] = (
        { compare },
        { succeeded },
      ) =>
        compare.length === 1 &&
        compare[0]!.target === target &&
        compare[0]!.result === result &&
        succeeded === holds;
    }
  }
}

type RequestOf<Name extends Method> = Extract<Exchange, { method: Name }>['request'];

const responseCases: { [Name in Method]: Cases<[RequestOf<Name>, ResponseOf<Name>, before: KnownState]> } = {
  range: rangeCases,
  put: putCases,
  txn: transactionCases,
  rangeStream: { 'several keys': (_, { kvs }) => kvs.length > 1 },
  deleteRange: {
    nothing: (_, { deleted }) => deleted === 0n,
    'several keys with prev_kv': (_, { prevKvs }) => prevKvs.length > 1,
  },
  compact: { physical: ({ physical }) => physical, 'not physical': ({ physical }) => !physical },
  leaseGrant: { 'a chosen id': ({ ID }) => ID !== 0n, 'no id': ({ ID }) => ID === 0n },
  leaseRevoke: { 'several keys': ({ ID }, _, { kvs }) => kvs.filter(({ lease }) => lease === ID).length > 1 },
  leaseKeepAlive: {
    'a lease': (_, responses) => responses.some(({ TTL }) => TTL > 0n),
    'a missing lease': (_, responses) => responses.some(({ TTL }) => TTL === 0n),
  },
  leaseTimeToLive: { keys: (_, { keys }) => keys.length > 1, 'a missing lease': (_, { TTL }) => TTL === -1n },
  leaseLeases: { 'several leases': (_, { leases }) => leases.length > 1 },
};

const revisionErrors = ['has been compacted', 'is a future revision'];
const rangeErrors = ['key is not provided', 'invalid sort option', ...revisionErrors];
const putErrors = [
  'key is not provided',
  'key not found',
  'lease not found',
  'value is provided',
  'lease is provided',
];

/** A part of the text of each error. */
const errors: Partial<Record<Method, readonly string[]>> = {
  range: rangeErrors,
  rangeStream: ['custom sort orders', 'revision filters'],
  put: [...putErrors, 'request is too large', 'RESOURCE_EXHAUSTED'],
  deleteRange: ['key is not provided'],
  txn: [...rangeErrors, ...putErrors, 'duplicate key', 'too many operations'],
  compact: revisionErrors,
  leaseGrant: ['lease already exists', 'too large lease TTL'],
  leaseRevoke: ['lease not found'],
};

type WatchRequestCase = NonNullable<WatchRequest['requestUnion']>['$case'] | undefined;

const controlCases: Cases<[readonly WatchResponse[], WatchRequestCase]> = {
  'an empty request': (_, request) => request === undefined,
  'progress while a watch waits for the future': (_, request) => request === 'progressRequest',
  'cancellation of an unknown id': (responses, request) =>
    request === 'cancelRequest' && responses.length === 0,
  cancelled: ([first]) => first?.canceled === true && !first.created,
  compacted: (responses) => responses.some(({ compactRevision }) => compactRevision > 0n),
  'a negative start': ([first]) => first?.cancelReason.includes('compacted') === true,
  'an empty range': ([first]) => first?.cancelReason.includes('range is empty') === true,
  'a duplicate id': ([first]) => first?.cancelReason.includes('duplicate') === true,
};

/** A watch, with the revisions of the store at its creation. */
export interface OpenWatch extends WatchCreateRequest {
  readonly revision: bigint;
  readonly compactRevision: bigint;
}

/** Whether an event of a type is followed by another one of its key. */
const isChangedAgain = (events: readonly Event[], type: EventType): boolean =>
  events.some(
    (event, index) =>
      event.type === type && events.slice(index + 1).some(({ kv }) => kv!.key.equals(event.kv!.key)),
  );

const eventCases: Cases<[OpenWatch, readonly Event[]]> = {
  'from now': ({ startRevision }) => startRevision === 0n,
  'from the past': ({ revision }, [first]) => first!.kv!.modRevision <= revision,
  'from the future': ({ startRevision, revision }) => startRevision > revision + 1n,
  'at the compaction': ({ compactRevision }, [first]) => first!.kv!.modRevision === compactRevision,
  'a chosen id': ({ watchId }) => watchId !== 0n,
  'several in a revision': (_, events) => events.length > 1,
  'a put and then its deletion': ({ prevKv }, events) => prevKv && isChangedAgain(events, EventType.PUT),
  'a deletion and then a put': ({ prevKv }, events) => prevKv && isChangedAgain(events, EventType.DELETE),
  'prev_kv of a put': (_, [first]) => first!.type === EventType.PUT && first!.prevKv !== undefined,
  'prev_kv of a deletion': (_, [first]) => first!.type === EventType.DELETE && first!.prevKv !== undefined,
  'without puts': ({ filters }) => filters.includes(FilterType.NOPUT),
  'without deletions': ({ filters }) => filters.includes(FilterType.NODELETE),
};

const labelsOf = (group: string, cases: object): string[] =>
  Object.keys(cases).map((name) => `${group}: ${name}`);

/** Keeps track of the kinds of requests, responses and errors that have not occurred yet. */
export class Coverage {
  readonly missing = new Set([
    ...Object.entries(responseCases).flatMap(([method, cases]) => labelsOf(method, cases)),
    ...Object.entries(errors).flatMap(([method, texts]) => texts.map((text) => `${method} error: ${text}`)),
    ...labelsOf('watch', controlCases),
    ...labelsOf('events', eventCases),
  ]);

  addExchange({ method, request, response }: Exchange, before: KnownState): void {
    if (typeof response !== 'string') {
      this.#add(
        method,
        responseCases[method] as Cases<[unknown, unknown, KnownState]>,
        request,
        response,
        before,
      );
      return;
    }
    for (const text of errors[method] ?? [])
      if (response.includes(text)) this.missing.delete(`${method} error: ${text}`);
  }

  addControls(responses: readonly WatchResponse[], request: WatchRequestCase): void {
    this.#add('watch', controlCases, responses, request);
  }

  addEvents(watch: OpenWatch, events: readonly Event[]): void {
    this.#add('events', eventCases, watch, events);
  }

  #add<Arguments extends unknown[]>(group: string, cases: Cases<Arguments>, ...seen: Arguments): void {
    for (const [name, isMet] of Object.entries(cases))
      if (isMet(...seen)) this.missing.delete(`${group}: ${name}`);
  }
}
