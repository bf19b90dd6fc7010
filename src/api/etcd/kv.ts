import type {
  CompactionRequest,
  CompactionResponse,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { Clock } from '../../runtime/clock.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import { readsRanges } from '../../state/long-reads.js';
import { oneKey, type KeyRange } from '../../state/mvcc/key-range.js';
import type {
  Outcome,
  Transaction,
  TransactionOperation,
  TransactionReply,
} from '../../state/mvcc/transaction.js';
import type { Version } from '../../state/mvcc/version.js';
import type { ReadView } from '../../state/read-view.js';
import { servesSince } from '../../state/shards/holdings.js';
import { rootGroup } from '../../state/shards/map.js';
import { footprintOf } from '../../state/shards/ownership.js';
import { keyRangeOf } from '../../state/shards/spans.js';
import type { Caller } from '../caller.js';
import { checkOneUnit, checkServed, Elsewhere, NotHere, spanBelow } from '../shards/placement.js';
import type { GroupQueries } from '../shards/queries.js';
import { SpreadRange } from '../shards/spread-range.js';
import { checkDuplicates } from './duplicate-keys.js';
import { outcomeUnknown, requestErrors } from './errors.js';
import { Headers } from './header.js';
import { encodeLongTransaction } from './long-responses.js';
import { PageCounts } from './page-counts.js';
import {
  encodeKey,
  encodePut,
  encodeRange,
  encodeRangeStream,
  withKeyValues,
  type EncodedReply,
  type RangeReply,
} from './range-encoding.js';
import { checkRange, checkStreamedRange, rangeOf, requestFor, Selection } from './range.js';
import { checkOperations, checkPut } from './transaction-check.js';
import {
  deletionTags,
  encodeDeletionReply,
  encodePutReply,
  encodeReplyOfPuts,
  encodeTransactionReply,
  selectAll,
} from './transaction-encoding.js';
import {
  isReadOnly,
  isSerializable,
  nearestExact,
  putOf,
  requestedRevision,
  revealedKeys,
  transactionOf,
} from './transaction-wire.js';

export type EtcdBackend = Pick<ServiceBackend, 'identity' | 'view'>;

/** The service `etcdserverpb.KV`, without its transport. */
export class KeyValueApi {
  readonly #headers: Headers;
  /** For each history, because an import can begin again with the same revisions. */
  readonly #counts = new WeakMap<object, PageCounts>();

  constructor(
    private readonly backend: EtcdBackend,
    private readonly clock: Clock,
    private readonly queries?: GroupQueries,
  ) {
    this.#headers = new Headers(backend);
  }

  /** Returns an encoded RangeResponse, because a long one would block the event loop and need much memory. */
  async range(request: RangeRequest, caller: Caller): Promise<EncodedReply> {
    checkRange(request);
    return encodeRange(await this.#read(request, caller), new TimeSlices(this.clock));
  }

  /** As `range`, for a request that has only a key. */
  async get(key: string, caller: Caller): Promise<Uint8Array | EncodedReply> {
    const prefetched = this.backend.view().prefetch(key);
    if (prefetched !== undefined) await prefetched;
    const view = await caller.read([{ key, end: undefined }], false);
    const { sharding } = view.administration;
    if (sharding && !servesSince(sharding, keyRangeOf(spanBelow(key)), Infinity))
      return this.range(requestFor(oneKey(key)), caller);
    return encodeKey(this.#headers.encodedAt(view.revision), view.get(key));
  }

  /** Returns encoded messages RangeStreamResponse. */
  async *rangeStream(request: RangeRequest, caller: Caller): AsyncGenerator<Buffer> {
    checkStreamedRange(request);
    const slices = new TimeSlices(this.clock);
    for (const message of encodeRangeStream(await this.#read(request, caller, true))) {
      yield message;
      if (slices.isOver(message.length)) await slices.pause();
    }
  }

  /** @param isStream a stream cannot be passed on to another group */
  async #read(request: RangeRequest, caller: Caller, isStream = false): Promise<RangeReply> {
    const range = rangeOf(request);
    const { queries } = this;
    try {
      const view = await caller.read([range], request.serializable);
      if (queries?.local.hasLanes === true) {
        const named = requestedRevision(request);
        if ((named ?? 0) > view.revision) return await this.#readSpread(queries, request, caller);
        if (range.end === undefined && named === undefined && !request.serializable)
          checkServed(queries.local.sharding, spanBelow(range.key));
      }
      return await this.select(request, range, view);
    } catch (error) {
      if (!(error instanceof Elsewhere || (isStream && error instanceof NotHere)) || queries === undefined)
        throw error;
      return this.#readSpread(queries, request, caller);
    }
  }

  async #readSpread(queries: GroupQueries, request: RangeRequest, caller: Caller): Promise<RangeReply> {
    const memory = this.backend.view().copyMemory();
    const selected = await new SpreadRange(queries, request, memory, caller.signal).read();
    // Permissions can have changed while the other groups were asked.
    caller.checkRead([rangeOf(request)]);
    return { ...selected, header: this.#headers.encodedAt(selected.revision) };
  }

  /** Applies the options of a request to a range of the local store. */
  async select(request: RangeRequest, range: KeyRange, view: ReadView): Promise<RangeReply> {
    const revision = requestedRevision(request) ?? view.revision;
    const selection = new Selection(request, view.requestMemory());
    const counts = this.#counts.get(view.history) ?? new PageCounts();
    this.#counts.set(view.history, counts);
    let lastKey = '';
    const visit = (version: Version): void => {
      lastKey = version.key;
      selection.add(version);
    };
    const keysIn = await view.scan(range, visit, revision, () => selection.isComplete, !request.keysOnly);
    let rest = 0;
    if (keysIn !== undefined && range.end !== undefined) {
      const page = {
        lastKey,
        rangeEnd: range.end,
        revision,
        pageKeys: request.countOnly ? 0 : Number(request.limit),
      };
      rest = await counts.countAfter(page, keysIn, new TimeSlices(this.clock));
    }
    return {
      ...selection.finish(),
      count: selection.count + rest,
      header: this.#headers.encodedAt(view.revision),
    };
  }

  /** Returns an encoded PutResponse. In the log, a put is a transaction of one operation. */
  put(request: PutRequest | Transaction, caller: Caller): Promise<Uint8Array> {
    return 'compares' in request
      ? this.#putWithoutPrevious(request, caller)
      : this.#putAsTransaction(request, caller);
  }

  async #putWithoutPrevious(transaction: Transaction, caller: Caller): Promise<Uint8Array> {
    const { revision } = await caller.run({ kind: 'transaction', transaction });
    return encodePut(this.#headers.encodedAt(revision));
  }

  async #putAsTransaction(request: PutRequest, caller: Caller): Promise<Uint8Array> {
    checkPut(request);
    const transaction = single(putOf(request));
    if (!request.prevKv) return this.#putWithoutPrevious(transaction, caller);
    const reveals = [rangeOf({ key: request.key, rangeEnd: noBytes })];
    const outcome = await caller.run({ kind: 'transaction', transaction }, reveals);
    const header = this.#headers.encodedAt(outcome.revision);
    return encodePutReply(header, this.#replaced(transaction, outcome));
  }

  /** Returns an encoded DeleteRangeResponse. */
  async deleteRange(request: DeleteRangeRequest, caller: Caller): Promise<Uint8Array | EncodedReply> {
    if (request.key.length === 0) throw requestErrors.emptyKey();
    const range = rangeOf(request);
    const transaction = single({ kind: 'delete', range });
    const reveals = request.prevKv ? [range] : [];
    const outcome = await caller.run({ kind: 'transaction', transaction }, reveals);
    const header = this.#headers.encodedAt(outcome.revision);
    const response = encodeDeletionReply(header, outcome.changes);
    if (!request.prevKv) return response;
    const before = (await this.#longReplyOf(transaction, outcome)).operations[0]?.versions ?? [];
    return withKeyValues(response, deletionTags.prevKvs, selectAll(before), new TimeSlices(this.clock));
  }

  /** Returns an encoded TxnResponse. */
  async txn(request: TxnRequest, caller: Caller): Promise<Uint8Array | EncodedReply> {
    checkOperations(request, caller.limits.operations);
    return this.transact(transactionOf(request), caller, request);
  }

  /**
   * As `txn`, for operations that are checked.
   * @param request has the options of the operations. Default: none has any
   */
  async transact(
    transaction: Transaction,
    caller: Caller,
    request?: TxnRequest,
  ): Promise<Uint8Array | EncodedReply> {
    checkDuplicates(transaction);
    if (this.queries?.local.hasLanes === true)
      await this.queries.closeNamed(footprintOf(transaction).newestRevision, caller.signal);
    const reveals = request === undefined ? [] : revealedKeys(request);
    const view = isReadOnly(transaction)
      ? await this.#viewFor(transaction, request !== undefined && isSerializable(request), caller)
      : undefined;
    const isLong = readsRanges(transaction);
    if (view !== undefined && isLong) {
      const reply = await view.evaluateInSlices(transaction);
      return encodeLongTransaction(
        request,
        this.#headers.encodedAt(view.revision),
        reply,
        new TimeSlices(this.clock),
      );
    }
    const outcome =
      view?.evaluate(transaction) ?? (await caller.run({ kind: 'transaction', transaction }, reveals));
    const header = this.#headers.encodedAt(outcome.revision);
    const ofPuts = request === undefined ? encodeReplyOfPuts(transaction, header, outcome) : undefined;
    if (ofPuts !== undefined) return ofPuts;
    if (!isLong) return encodeTransactionReply(request, header, this.#replyOf(transaction, outcome));
    const reply = await this.#longReplyOf(transaction, outcome);
    return encodeLongTransaction(request, header, reply, new TimeSlices(this.clock));
  }

  async compact({ revision }: CompactionRequest, caller: Caller): Promise<CompactionResponse> {
    const operation = { kind: 'compact', revision: Math.max(0, nearestExact(revision)) } as const;
    if (this.queries?.local.hasLanes === true && this.queries.local.number === rootGroup)
      await this.queries.closeNamed(operation.revision, caller.signal);
    const outcome = await caller.run(operation);
    await this.queries?.router.publishCompaction();
    return { header: this.#headers.at(outcome.revision) };
  }

  /** Returns the local state on which a transaction without changes is evaluated. */
  #viewFor(transaction: Transaction, isSerializable: boolean, caller: Caller): Promise<ReadView> {
    const { compares, success, failure } = transaction;
    const reads = [...success, ...failure].flatMap((operation) =>
      operation.kind === 'read' ? [operation.range] : [],
    );
    const ranges = [...compares.map(({ range }) => range), ...reads];
    checkOneUnit(this.backend.view().administration.sharding, ranges);
    return caller.read(ranges, isSerializable);
  }

  /** What the only operation of a transaction replaced. */
  #replaced(transaction: Transaction, outcome: Outcome): readonly Version[] {
    return this.#replyOf(transaction, outcome).operations[0]?.versions ?? [];
  }

  async #longReplyOf(transaction: Transaction, outcome: Outcome): Promise<TransactionReply> {
    const reply = await this.backend.view().replyInSlices(transaction, outcome);
    if (reply === undefined) throw outcomeUnknown();
    return reply;
  }

  #replyOf(transaction: Transaction, outcome: Outcome): TransactionReply {
    const reply = this.backend.view().replyOf(transaction, outcome);
    // The transaction has run, but what it read was compacted before this replica could answer.
    if (reply === undefined) throw outcomeUnknown();
    return reply;
  }
}

const noBytes = Buffer.alloc(0);

const single = (operation: TransactionOperation): Transaction => ({
  compares: [],
  success: [operation],
  failure: [],
});
