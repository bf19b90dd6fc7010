import {
  CompactionResponse,
  type CompactionRequest,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type TxnRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { ampleMemory } from '../../runtime/memory-plan.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import { copiedValueLimitBytes } from '../../state/limits.js';
import { readsRanges } from '../../state/reads/long-reads.js';
import { oneKey, type KeyRange } from '../../state/mvcc/key-range.js';
import {
  isLoneDeletion,
  type Outcome,
  type Transaction,
  type TransactionOperation,
  type TransactionReply,
} from '../../state/mvcc/transaction.js';
import { liveBytesOf, valueBytesOf, type Version } from '../../state/mvcc/version.js';
import type { ReadView } from '../../state/reads/read-view.js';
import type { Contents } from '../../state/reads/waiting-responses.js';
import type { Encode, Reply } from '../call/context.js';
import { ReadsCompacted } from '../call/errors.js';
import { changeTask, noRanges, unchanged, type ReadTask, type Task } from '../call/task.js';
import { checkDuplicates } from './duplicate-keys.js';
import { requestErrors } from './errors.js';
import { Headers } from './header.js';
import { ListTail } from './list-tail.js';
import { encodeLongTransaction } from './long-responses.js';
import { PageCounts } from './page-counts.js';
import type { RangeReply } from '../call/range-reply.js';
import {
  encodeKey,
  encodePut,
  encodeRange,
  encodeRangeStream,
  putTags,
  sentWithin,
  withKeyValues,
  type EncodedReply,
} from './range-encoding.js';
import { checkRange, checkStreamedRange, isShortPage, rangeOf, requestFor, Selection } from './range.js';
import { checkOperations, checkPut } from './transaction-check.js';
import {
  deletionTags,
  encodeDeletionReply,
  encodeReplyOfDeletion,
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

type Encoded = Uint8Array | EncodedReply;

function comparedValueBytes({ compares }: Transaction, view: ReadView): number {
  let bytes = 0;
  for (const { target, range } of compares) if (target === 'value') bytes += liveBytesOf(view.get(range.key));
  return bytes;
}

function valueBytesIn({ operations }: TransactionReply): number {
  let bytes = 0;
  for (const { versions, reply } of operations) {
    for (const version of versions) bytes += valueBytesOf(version);
    if (reply !== undefined) bytes += valueBytesIn(reply);
  }
  return bytes;
}

const versionsIn = ({ operations }: TransactionReply): Version[] =>
  operations.flatMap(({ versions, reply }) => (reply === undefined ? versions : versionsIn(reply)));

const keyEncoder =
  (header: Uint8Array, version: Version): Encode =>
  () =>
    encodeKey(header, version);

/** Returns a function that is given the parts of a response, and recognizes the last one. */
function lastPartOf(length: number): (part: Uint8Array) => boolean {
  let leftBytes = length;
  return (part) => {
    leftBytes -= part.length;
    return leftBytes === 0;
  };
}

/** Counts the versions that the parts of a response refer to, unless the memory of its request does. */
function counted(
  { length, parts }: EncodedReply,
  contents: Contents,
  { memory, waitingResponses, signal }: ReadView,
): EncodedReply {
  if (memory !== undefined || waitingResponses === undefined) return { length, parts };
  return { length, parts: waitingResponses.sending(parts, contents, signal, lastPartOf(length)) };
}

/** The service `etcdserverpb.KV`. Each handler checks its request, and returns a task whose response is encoded. */
export class KeyValueApi {
  readonly #headers: Headers;
  /** For each history, because an import can begin again with the same revisions. */
  readonly #counts = new WeakMap<object, PageCounts>();

  constructor(
    private readonly backend: EtcdBackend,
    private readonly clock: Clock,
    private readonly plan = ampleMemory,
  ) {
    this.#headers = new Headers(backend);
  }

  /** A long response is encoded in parts, because it would block the event loop and need much memory. */
  range(request: RangeRequest): ReadTask<EncodedReply> {
    checkRange(request);
    return this.#rangeTask(request, async (reply, view) => {
      const version = request.rangeEnd.length === 0 && !reply.keysOnly ? reply.versions[0] : undefined;
      // Once the response has begun, no status could send the client to another replica.
      version?.verifyValue?.();
      const encoded = await encodeRange(reply, new TimeSlices(this.clock));
      return counted(encoded, { versions: reply.versions, isRepeatable: true }, view);
    });
  }

  /**
   * As `range`, for a request that has only a key. A long value is read when its client can take it.
   * @param isPassedOn another group fetches the response, and needs its length before it is encoded
   */
  get(key: string, isPassedOn = false): ReadTask<Reply> {
    return {
      kind: 'read',
      ranges: [oneKey(key)],
      isSerializable: false,
      revision: 0,
      isRange: true,
      respond: (view, revision) => {
        const version = view.get(key, revision);
        const header = this.#headers.encodedAt(revision);
        if (version === undefined || valueBytesOf(version) <= copiedValueLimitBytes)
          return encodeKey(header, version);
        if (isPassedOn) return this.range(requestFor(oneKey(key))).respond(view, revision);
        const encode = view.runningRead().later(keyEncoder(header, version));
        const contents = { versions: [version], isRepeatable: true };
        const held = view.waitingResponses?.later(encode, contents, view.signal) ?? encode;
        return Object.assign(held, { valueBytes: valueBytesOf(version) });
      },
    };
  }

  /** Returns encoded messages RangeStreamResponse. */
  async *rangeStream(
    request: RangeRequest,
    run: (task: ReadTask<RangeReply>) => Promise<RangeReply>,
    signal?: CancelSignal,
  ): AsyncGenerator<Uint8Array> {
    checkStreamedRange(request);
    const slices = new TimeSlices(this.clock);
    for (const message of await this.#streamOf(request, run, signal)) {
      if (message.length > 0) yield message;
      if (message.length === 0 || slices.isOver(message.length)) await slices.pause();
    }
  }

  /** This is a function of its own, because a generator would keep the reply alive after its messages were dropped. */
  async #streamOf(
    request: RangeRequest,
    run: (task: ReadTask<RangeReply>) => Promise<RangeReply>,
    signal: CancelSignal | undefined,
  ): Promise<Iterable<Uint8Array>> {
    const reply = await run(this.#rangeTask(request, unchanged));
    const messages = encodeRangeStream(reply);
    const view = this.#viewFor(signal);
    const isCounted = request.rangeEnd.length > 0 && view.sharedMemory() !== undefined;
    // Only a reply of this group has a running read. The copies from other groups have their own pool.
    if (isCounted || reply.read === undefined) return messages;
    return view.waitingResponses?.sending(messages, { versions: reply.versions }, signal) ?? messages;
  }

  #rangeTask<Response>(
    request: RangeRequest,
    respond: (reply: RangeReply, view: ReadView) => Response | Promise<Response>,
  ): ReadTask<Response> {
    const range = rangeOf(request);
    return {
      kind: 'read',
      ranges: [range],
      isSerializable: request.serializable,
      revision: requestedRevision(request) ?? 0,
      isRange: true,
      respond: (view) =>
        this.select(request, range, view).then((reply) =>
          respond({ ...reply, memory: view.keepForResponse() }, view),
        ),
    };
  }

  /** Applies the options of a request to a range of the local store. */
  async select(request: RangeRequest, range: KeyRange, view: ReadView): Promise<RangeReply> {
    const read = view.runningRead();
    return { ...(await read.during(this.#select(request, range, view))), read };
  }

  async #select(request: RangeRequest, range: KeyRange, view: ReadView): Promise<RangeReply> {
    const revision = requestedRevision(request) ?? view.revision;
    const reader = range.end === undefined ? undefined : view.laterReader(revision);
    const tail = reader && new ListTail(request, reader);
    const selection = new Selection(request, view.requestMemory(), tail);
    const hasRange = view.rangesAt(revision);
    const counts = this.#counts.get(view.history) ?? new PageCounts(this.plan);
    this.#counts.set(view.history, counts);
    let firstKey = '';
    let lastKey = '';
    const visit = (version: Version): void => {
      firstKey ||= version.key;
      lastKey = version.key;
      selection.add(version);
    };
    // The tail loads its values when it is sent. Before that, they could leave the page cache again.
    const needsValues = (): boolean => !request.keysOnly && !request.countOnly && !tail?.keyCount;
    const isComplete = (): boolean => selection.isComplete;
    const countKeys = await view.scan(range, visit, revision, isComplete, needsValues, isShortPage(request));
    const rest =
      countKeys === undefined || range.end === undefined
        ? 0
        : await counts.countAfter(
            { firstKey, lastKey, keyCount: selection.count, rangeEnd: range.end, revision, hasRange },
            countKeys,
          );
    return {
      ...selection.finish(),
      count: selection.count + rest,
      tail,
      header: this.#headers.encodedAt(view.revision),
    };
  }

  /** In the log, a put is a transaction of one operation. A request without options is decoded as that. */
  put(request: PutRequest | Transaction): Task<Encoded> {
    if ('compares' in request)
      return changeTask({ kind: 'transaction', transaction: request }, this.#putResponse);
    checkPut(request);
    const put = putOf(request);
    const transaction = single(put);
    if (!request.prevKv) return this.put(transaction);
    const respond = (outcome: Outcome, signal?: CancelSignal): Promise<Encoded> =>
      this.#encodeRunning(
        Promise.resolve(this.#replyOf(transaction, outcome)),
        this.#viewFor(signal),
        (reply) => this.#withPrevious(this.#putResponse(outcome), putTags.prevKv, reply),
      );
    return changeTask({ kind: 'transaction', transaction }, respond, [oneKey(put.key)]);
  }

  readonly #putResponse = ({ revision }: Outcome): Uint8Array => encodePut(this.#headers.encodedAt(revision));

  deleteRange(request: DeleteRangeRequest): Task<Encoded> {
    if (request.key.length === 0) throw requestErrors.emptyKey();
    const range = rangeOf(request);
    const transaction = single({ kind: 'delete', range });
    const respond = (outcome: Outcome, signal?: CancelSignal): Encoded | Promise<Encoded> => {
      const response = encodeDeletionReply(this.#headers.encodedAt(outcome.revision), outcome.changes);
      if (!request.prevKv) return response;
      return this.#encodeRunning(this.#longReplyOf(transaction, outcome), this.#viewFor(signal), (reply) =>
        this.#withPrevious(response, deletionTags.prevKvs, reply),
      );
    };
    return changeTask({ kind: 'transaction', transaction }, respond, request.prevKv ? [range] : noRanges);
  }

  txn(request: TxnRequest, limitOperations: number): Task<Encoded> {
    checkOperations(request, limitOperations);
    return this.transact(transactionOf(request), request);
  }

  /**
   * As `txn`, for operations that are checked.
   * @param request has the options of the operations. Default: none has any
   */
  transact(transaction: Transaction, request?: TxnRequest): Task<Encoded> {
    checkDuplicates(transaction);
    const reveals = request === undefined ? noRanges : revealedKeys(request);
    const respond = (outcome: Outcome, signal?: CancelSignal): Encoded | Promise<Encoded> => {
      const header = this.#headers.encodedAt(outcome.revision);
      const ofPuts = reveals.length === 0 ? encodeReplyOfPuts(transaction, header, outcome) : undefined;
      if (ofPuts !== undefined) return ofPuts;
      if (isLoneDeletion(transaction) && reveals.length === 0) return encodeReplyOfDeletion(header, outcome);
      if (readsRanges(transaction))
        return this.#encodeLong(
          request,
          outcome.revision,
          this.#longReplyOf(transaction, outcome),
          this.#viewFor(signal),
          isReadOnly(transaction),
        );
      const reply = this.#replyOf(transaction, outcome);
      return valueBytesIn(reply) > copiedValueLimitBytes
        ? this.#encodeLong(
            request,
            outcome.revision,
            Promise.resolve(reply),
            this.#viewFor(signal),
            isReadOnly(transaction),
          )
        : encodeTransactionReply(request, header, reply);
    };
    if (!isReadOnly(transaction)) return changeTask({ kind: 'transaction', transaction }, respond, reveals);
    const reads = [...transaction.success, ...transaction.failure].filter(
      (operation) => operation.kind === 'read',
    );
    return {
      kind: 'read',
      ranges: [...transaction.compares, ...reads].map(({ range }) => range),
      isSerializable: request !== undefined && isSerializable(request),
      revision: reads.reduce((found, { revision = 0 }) => Math.max(found, revision), 0),
      isRange: false,
      respond: (view, revision) =>
        readsRanges(transaction) || comparedValueBytes(transaction, view) > copiedValueLimitBytes
          ? this.#encodeLong(request, revision, view.evaluateInSlices(transaction), view, true).then(
              (encoded) => sentWithin(view.keepForResponse(), encoded),
            )
          : respond(view.evaluate(transaction), view.signal),
    };
  }

  compact(request: CompactionRequest): Task<Uint8Array> {
    return changeTask(
      { kind: 'compact', revision: Math.max(0, nearestExact(request.revision)) },
      ({ revision }) => CompactionResponse.encode({ header: this.#headers.at(revision) }).finish(),
    );
  }

  #encodeLong(
    request: TxnRequest | undefined,
    revision: number,
    reply: Promise<TransactionReply>,
    view: ReadView,
    isRepeatable: boolean,
  ): Promise<EncodedReply> {
    const header = this.#headers.encodedAt(revision);
    const encode = (read: TransactionReply): Promise<EncodedReply> =>
      encodeLongTransaction(request, header, read, new TimeSlices(this.clock));
    return this.#encodeRunning(reply, view, encode, isRepeatable);
  }

  /** Keeps the versions of a reply, whose read has begun in this turn, until they are sent. */
  async #encodeRunning(
    reply: Promise<TransactionReply>,
    view: ReadView,
    encode: (reply: TransactionReply) => Promise<EncodedReply>,
    isRepeatable = false,
  ): Promise<EncodedReply> {
    const read = this.backend.view().runningRead();
    const encoded = await read.during(reply.then(encode));
    return sentWithin(read, counted(encoded, { versions: versionsIn(await reply), isRepeatable }, view));
  }

  #viewFor(signal: CancelSignal | undefined): ReadView {
    const view = this.backend.view();
    view.signal = signal;
    return view;
  }

  /** Adds to a response what the only operation of its transaction has replaced. */
  #withPrevious(response: Uint8Array, tag: number, { operations }: TransactionReply): Promise<EncodedReply> {
    return withKeyValues(response, tag, selectAll(operations[0]?.versions ?? []), new TimeSlices(this.clock));
  }

  async #longReplyOf(transaction: Transaction, outcome: Outcome): Promise<TransactionReply> {
    const reply = await this.backend.view().replyInSlices(transaction, outcome);
    if (reply === undefined) throw new ReadsCompacted();
    return reply;
  }

  #replyOf(transaction: Transaction, outcome: Outcome): TransactionReply {
    const reply = this.backend.view().replyOf(transaction, outcome);
    // The outcome is that of an earlier attempt, or from a snapshot, and what the transaction read has been compacted since.
    if (reply === undefined) throw new ReadsCompacted();
    return reply;
  }
}

const single = (operation: TransactionOperation): Transaction => ({
  compares: [],
  success: [operation],
  failure: [],
});
