import type { Sharding } from '../../../gen/synod/shard/v1/state.js';
import { compareKeys, contains, oneKey, type KeyRange } from '../mvcc/key-range.js';
import type { VersionedStore } from '../mvcc/store.js';
import type { OperationReply, Outcome, Taken, Transaction, TransactionReply } from '../mvcc/transaction.js';
import type { Version } from '../mvcc/version.js';
import { highest, holdingsIn, isReadable } from './holdings.js';
import { footprintOf } from './ownership.js';

/** Whether the outcome was recorded before the keys of its transaction came to this group. */
export const ranElsewhere = (sharding: Sharding, transaction: Transaction, { revision }: Outcome): boolean =>
  revision < highest(holdingsIn(sharding, footprintOf(transaction).ranges), 'activatedAt');

/**
 * As `replyOf`, for a transaction that `ranElsewhere`. Its changes have other positions here, so the reply follows from the keys before
 * and after its revision. Returns undefined if this group lacks that history (S20).
 */
export function movedReplyOf(
  sharding: Sharding,
  store: VersionedStore,
  transaction: Transaction,
  outcome: Outcome,
): TransactionReply | undefined {
  const { ranges, oldestRevision } = footprintOf(transaction);
  const holdings = holdingsIn(sharding, ranges);
  const before = outcome.revision - Math.min(1, outcome.changes);
  const oldest = Math.max(store.compactRevision, highest(holdings, 'oldest'));
  if (!holdings.every(isReadable) || Math.min(before, oldestRevision) < oldest) return undefined;
  const written: KeyRange[] = [];
  const isWritten = ({ key }: Version): boolean => written.some((range) => contains(range, key));
  const read = (range: KeyRange, revision: number): Version[] => [...store.range(range, { revision })];
  const run = (operation: Taken): Version[] => {
    const range = operation.kind === 'put' ? oneKey(operation.key) : operation.range;
    if (operation.kind === 'read' && operation.revision !== undefined) return read(range, operation.revision);
    const versions = [
      ...read(range, before).filter((version) => !isWritten(version)),
      ...read(range, outcome.revision).filter(isWritten),
    ];
    if (operation.kind === 'put' || (operation.kind === 'delete' && versions.length > 0)) written.push(range);
    return versions.sort((one, other) => compareKeys(one.key, other.key));
  };
  const verdicts = outcome.succeeded.values();
  const replyTo = ({ success, failure }: Transaction): TransactionReply => {
    const succeeded = verdicts.next().value === true;
    const operations = (succeeded ? success : failure).map((operation): OperationReply => ({
      operation,
      ...(operation.kind === 'transaction'
        ? { versions: [], reply: replyTo(operation.transaction) }
        : { versions: run(operation), reply: undefined }),
      revision: written.length === 0 ? before : outcome.revision,
    }));
    return { succeeded, operations };
  };
  return replyTo(transaction);
}
