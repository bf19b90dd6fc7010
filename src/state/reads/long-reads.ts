import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import { memoryBytesOfKey } from '../mvcc/chunk.js';
import { visitEach, decide, type Decision, type Scan } from '../mvcc/evaluator.js';
import type { KeyRange } from '../mvcc/key-range.js';
import type { Position, VersionedStore } from '../mvcc/store.js';
import {
  replyOf,
  revisionRefusal,
  type OperationReply,
  type Outcome,
  type ReplySource,
  type StoreRefusal,
  type Transaction,
  type TransactionOperation,
  type TransactionReply,
} from '../mvcc/transaction.js';
import { liveBytesOf, type Version } from '../mvcc/version.js';
import { RequestMemory } from './request-memory.js';

/** Follows the work of a read, from its first key to the end of its response. */
export interface ReadMeter {
  /** Counts one step of a scan. It throws to end the read. */
  count(bytes: number): void;
  /** Returns the same parts. */
  sending(parts: Iterable<Uint8Array>): Iterable<Uint8Array>;
}

const hasRange = ({ range }: { readonly range: KeyRange }): boolean => range.end !== undefined;

const isLong = (operation: TransactionOperation): boolean =>
  operation.kind === 'transaction'
    ? readsRanges(operation.transaction)
    : operation.kind !== 'put' && hasRange(operation);

/** Whether a transaction reads, deletes or compares more than single keys, so that its work depends on the size of the store. */
export const readsRanges = ({ compares, success, failure }: Transaction): boolean =>
  compares.some(hasRange) || success.some(isLong) || failure.some(isLong);

/**
 * As `replyOf`, but reads the ranges in slices. Changes and compactions between the slices do not affect the result.
 * @param limitBytes it returns undefined if the ranges need more memory
 */
export async function replyInSlices(
  store: ReplySource,
  transaction: Transaction,
  outcome: Outcome,
  clock: Clock,
  limitBytes = Infinity,
): Promise<TransactionReply | undefined> {
  const reads: { range: KeyRange; at: Position; versions: Version[] }[] = [];
  const reply = replyOf(store, transaction, outcome, (range, at) => {
    const versions: Version[] = [];
    reads.push({ range, at, versions });
    return versions;
  });
  if (reply === undefined || reads.length === 0) return reply;
  const reader = store.backend.frozen();
  const slices = new TimeSlices(clock);
  let bytes = 0;
  for (const { range, at, versions } of reads) {
    for (const version of reader.liveSteps(range, at)) {
      if (slices.isOver(version?.key.length)) await slices.pause();
      if (version === undefined) continue;
      versions.push(version);
      bytes += memoryBytesOfKey(version.key.length);
      if (bytes > limitBytes) return undefined;
    }
  }
  return reply;
}

/** Evaluates a transaction whose operations are all reads, in slices, on the state of the store at this call. */
export async function evaluateInSlices(
  store: VersionedStore,
  transaction: Transaction,
  clock: Clock,
  memory = new RequestMemory(Infinity),
  signal?: CancelSignal,
  meter?: ReadMeter,
): Promise<TransactionReply | StoreRefusal> {
  const { revision, compactRevision } = store;
  const reader = store.backend.frozen();
  const slices = new TimeSlices(clock, signal);
  const decision: Decision = { succeeded: [], taken: [] };
  const scan: Scan = ({ range }, visit) => visitEach(reader.liveSteps(range, { revision }), visit);
  await slices.forEach(decide(transaction, decision, scan), () => meter?.count(0));
  const operations: OperationReply[] = [];
  for (const operation of decision.taken) {
    if (operation.kind !== 'read') throw new Error(`a read-only transaction contains a ${operation.kind}`);
    const at = { revision: operation.revision ?? revision };
    const refusal = revisionRefusal({ revision, compactRevision }, at.revision);
    if (refusal !== undefined) return refusal;
    const versions: Version[] = [];
    await slices.forEach(reader.liveSteps(operation.range, at), (version) => {
      meter?.count(liveBytesOf(version));
      if (version !== undefined) versions.push(memory.count(version));
    });
    operations.push({ operation, versions, revision, reply: undefined });
  }
  return { succeeded: decision.succeeded[0] === true, operations };
}
