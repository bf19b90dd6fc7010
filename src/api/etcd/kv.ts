import type {
  CompactionRequest,
  CompactionResponse,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { Result } from '../../state/operation.js';
import type { ReceivedRequest, WriteRequest } from '../../state/codec/wire.js';
import { usedHistoryLimitBytes } from '../../state/limits.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import type { StoreOperation } from '../../state/mvcc/operation.js';
import type { VersionedStore } from '../../state/mvcc/store.js';
import {
  replyOf,
  revisionRefusal,
  transact,
  type Outcome,
  type Transaction,
  type TransactionOperation,
  type TransactionReply,
} from '../../state/mvcc/transaction.js';
import type { Version } from '../../state/mvcc/version.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { Clock } from '../../runtime/clock.js';
import { outcomeUnknown, refusalError, requestErrors } from './errors.js';
import { Headers } from './header.js';
import { checkRange, checkStreamedRange, rangeOf, Selection, visitRange } from './range.js';
import {
  encodeKey,
  encodePut,
  encodeRange,
  encodeRangeStream,
  type EncodedReply,
  type RangeReply,
} from './range-encoding.js';
import { checkDuplicates, checkOperations, checkPut } from './transaction-check.js';
import {
  encodeDeletionReply,
  encodePutReply,
  encodeReplyOfPuts,
  encodeTransactionReply,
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

/** Executes the requests of one call, with the rights of its client. @throws CallError */
export type Execute = (request: ReceivedRequest) => Promise<Result>;

export type EtcdBackend = Pick<ServiceBackend, 'identity' | 'versions'>;

/** @throws CallError as long as the cluster has no versioned store */
export function storeOf({ versions }: Pick<ServiceBackend, 'versions'>): VersionedStore {
  if (versions === undefined) throw refusalError('not-available');
  return versions;
}

/** Runs an operation. @throws CallError, also if the store refuses it */
export async function run(
  operation: StoreOperation,
  reveals: readonly KeyRange[],
  execute: Execute,
): Promise<Outcome> {
  return outcomeOf(await execute({ kind: 'run', operation, reveals }));
}

function outcomeOf(result: Result): Outcome {
  if (result.kind !== 'stored') throw new Error(`an operation was answered with ${result.kind}`);
  if (typeof result.outcome === 'string') throw refusalError(result.outcome);
  return result.outcome;
}

/** The service `etcdserverpb.KV`, without its transport. */
export class KeyValueApi {
  readonly #headers: Headers;

  constructor(
    private readonly backend: EtcdBackend,
    private readonly clock: Clock,
  ) {
    this.#headers = new Headers(backend);
  }

  /** Returns an encoded RangeResponse, because a long one would block the event loop and need much memory. */
  async range(request: RangeRequest, execute: Execute): Promise<EncodedReply> {
    checkRange(request);
    return encodeRange(await this.#read(request, execute), this.clock);
  }

  /** As `range`, for a request that has only a key. */
  async get(key: string, execute: Execute): Promise<Uint8Array> {
    await execute({ kind: 'read', ranges: [{ key, end: undefined }], isSerializable: false });
    const store = this.#store;
    return encodeKey(this.#headers.encodedAt(store.revision), store.get(key));
  }

  /** Returns encoded messages RangeStreamResponse. */
  async *rangeStream(request: RangeRequest, execute: Execute): AsyncGenerator<Buffer> {
    checkStreamedRange(request);
    yield* encodeRangeStream(await this.#read(request, execute));
  }

  async #read(request: RangeRequest, execute: Execute): Promise<RangeReply> {
    const range = rangeOf(request);
    await execute({ kind: 'read', ranges: [range], isSerializable: request.serializable });
    const store = this.#store;
    const { revision } = store;
    const at = requestedRevision(request) ?? revision;
    const refusal = revisionRefusal(store, at);
    if (refusal !== undefined) throw refusalError(refusal);
    const selection = new Selection(request);
    await visitRange(store, range, at, this.clock, (version) => selection.add(version));
    return { ...selection.finish(), header: this.#headers.encodedAt(revision) };
  }

  /** Returns an encoded PutResponse. */
  async put(request: PutRequest, execute: Execute): Promise<Uint8Array> {
    checkPut(request);
    const reveals = request.prevKv ? [rangeOf({ key: request.key, rangeEnd: noBytes })] : [];
    const transaction = single(putOf(request));
    const outcome = await run({ kind: 'transaction', transaction }, reveals, execute);
    const header = this.#headers.encodedAt(outcome.revision);
    if (!request.prevKv) return encodePut(header);
    return encodePutReply(header, this.#replaced(transaction, outcome));
  }

  /**
   * Whether `putWritten` can be used. The first write has to be a transaction, because it lengthens the history (see
   * `usedHistoryLimitBytes`).
   */
  get acceptsWrites(): boolean {
    const { versions } = this.backend;
    return versions !== undefined && versions.limits.historyBytes >= usedHistoryLimitBytes;
  }

  /** As `put`, for a request that has only key and value, whose bytes are also those of the log entry. */
  async putWritten(request: WriteRequest, execute: Execute): Promise<Uint8Array> {
    const result = await execute(request);
    if (result.kind !== 'put') throw new Error(`a put was answered with ${result.kind}`);
    // The write was applied with a snapshot.
    if (result.revision === undefined) throw outcomeUnknown();
    return encodePut(this.#headers.encodedAt(result.revision));
  }

  /** Returns an encoded DeleteRangeResponse. */
  async deleteRange(request: DeleteRangeRequest, execute: Execute): Promise<Uint8Array> {
    if (request.key.length === 0) throw requestErrors.emptyKey();
    const range = rangeOf(request);
    const transaction = single({ kind: 'delete', range });
    const reveals = request.prevKv ? [range] : [];
    const outcome = await run({ kind: 'transaction', transaction }, reveals, execute);
    const header = this.#headers.encodedAt(outcome.revision);
    const before = request.prevKv ? this.#replaced(transaction, outcome) : [];
    return encodeDeletionReply(header, outcome.changes, before);
  }

  /** Returns an encoded TxnResponse. */
  async txn(request: TxnRequest, execute: Execute): Promise<Uint8Array> {
    checkOperations(request);
    return this.transact(transactionOf(request), execute, request);
  }

  /**
   * As `txn`, for operations that are checked.
   * @param request has the options of the operations. Default: none has any
   */
  async transact(transaction: Transaction, execute: Execute, request?: TxnRequest): Promise<Uint8Array> {
    checkDuplicates(transaction);
    const reveals = request === undefined ? [] : revealedKeys(request);
    const outcome = isReadOnly(transaction)
      ? await this.#evaluate(transaction, request !== undefined && isSerializable(request), execute)
      : outcomeOf(await execute({ kind: 'run', operation: { kind: 'transaction', transaction }, reveals }));
    const header = this.#headers.encodedAt(outcome.revision);
    const ofPuts = request === undefined ? encodeReplyOfPuts(transaction, header, outcome) : undefined;
    return ofPuts ?? encodeTransactionReply(request, header, this.#replyOf(transaction, outcome));
  }

  async compact({ revision }: CompactionRequest, execute: Execute): Promise<CompactionResponse> {
    const operation = { kind: 'compact', revision: Math.max(0, nearestExact(revision)) } as const;
    const outcome = await run(operation, [], execute);
    return { header: this.#headers.at(outcome.revision) };
  }

  get #store(): VersionedStore {
    return storeOf(this.backend);
  }

  /** Evaluates a transaction without changes on the local state. */
  async #evaluate(transaction: Transaction, isSerializable: boolean, execute: Execute): Promise<Outcome> {
    const { compares, success, failure } = transaction;
    const reads = [...success, ...failure].flatMap((operation) =>
      operation.kind === 'read' ? [operation.range] : [],
    );
    await execute({
      kind: 'read',
      ranges: [...compares.map(({ range }) => range), ...reads],
      isSerializable,
    });
    const outcome = transact(this.#store, transaction);
    if (typeof outcome === 'string') throw refusalError(outcome);
    return outcome;
  }

  /** What the only operation of a transaction replaced or deleted. */
  #replaced(transaction: Transaction, outcome: Outcome): readonly Version[] {
    return this.#replyOf(transaction, outcome).operations[0]?.versions ?? [];
  }

  #replyOf(transaction: Transaction, outcome: Outcome): TransactionReply {
    const reply = replyOf(this.#store, transaction, outcome);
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
