import type { Change, Transaction, TransactionResult } from '../../client/store/requests.js';
import {
  revisionOf,
  type QueryCall,
  type StoreHistory,
  type TransactionCall,
  type WatchRecord,
} from './history.js';
import { isInRange, type ReferenceEvent, type ReferenceStore } from './reference-store.js';
import { rangeOf, transactionOf } from './requests.js';
import { Sightings } from './sightings.js';
import {
  beforeText,
  changeText,
  entryText,
  eventText,
  listText,
  outcomeText,
  previousText,
  referenceText,
  resultText,
} from './texts.js';
import { StoreViolation } from './violation.js';

type AnsweredCall = TransactionCall & { readonly answer: object };

/** Whether a transaction changed a key, so that its revision is its own. */
function hasChanged({ then, else: otherwise = [] }: Transaction, result: TransactionResult): boolean {
  const steps = result.succeeded ? then : otherwise;
  return steps.some((step) => 'put' in step) || result.results.some((count) => Number(count) > 0);
}

/**
 * Checks a history without any search, because the answers name their revisions: replays all writes in this order on a simple model,
 * and compares what the clients saw with it. A write without an answer ran if a watch received its changes.
 * @param store the state before the first call; contains all changes afterwards
 * @returns undefined if the history is correct
 */
export function checkStore(history: StoreHistory, store: ReferenceStore): StoreViolation | undefined {
  try {
    const sightings = new Sightings(history);
    checkRealTime(history, sightings);
    new Replay(history, store, sightings).run();
    for (const watch of history.watches) checkWatch(watch, history, store);
    return undefined;
  } catch (error) {
    if (error instanceof StoreViolation) return error;
    throw error;
  }
}

const isAnswered = (call: TransactionCall): call is AnsweredCall => call.answer !== undefined;

/** A call sees everything that was seen before it began, and a write follows it. */
function checkRealTime({ transactions, queries }: StoreHistory, sightings: Sightings): void {
  const check = (client: string, calledAt: number, revision: number, isWrite: boolean) => {
    const seen = sightings.before(calledAt);
    if (isWrite ? revision > seen : revision >= seen) return;
    throw new StoreViolation(
      'the order of revisions respects real time',
      `client ${client} sent a request at ${calledAt}, which ${isWrite ? 'wrote' : 'read'} revision ${revision}, but revision ${seen} had already been observed`,
    );
  };
  for (const { client, calledAt, answer } of queries) check(client, calledAt, answer.reply.revision, false);
  for (const { client, calledAt, transaction, answer } of transactions) {
    if (answer !== undefined)
      check(client, calledAt, answer.reply.revision, hasChanged(transaction, answer.reply));
  }
}

function byRevision(changes: WatchRecord['changes']): Map<number, Change[]> {
  const groups = new Map<number, Change[]>();
  for (const { change } of changes) {
    const group = groups.get(revisionOf(change));
    if (group === undefined) groups.set(revisionOf(change), [change]);
    else group.push(change);
  }
  return groups;
}

/** Repeats all writes in the order of their revisions. */
class Replay {
  readonly #writes = new Map<number, AnsweredCall>();
  /** Answered calls that changed nothing, by the revision that they saw. */
  readonly #reads = new Map<number, (AnsweredCall | QueryCall)[]>();
  /** Changes that a watch has received. */
  readonly #changes = new Map<number, readonly Change[]>();
  readonly #unanswered: Set<TransactionCall>;

  constructor(
    { transactions, queries, watches }: StoreHistory,
    private readonly store: ReferenceStore,
    private readonly sightings: Sightings,
  ) {
    this.#unanswered = new Set(transactions.filter((call) => !isAnswered(call)));
    for (const call of transactions.filter(isAnswered)) {
      if (hasChanged(call.transaction, call.answer.reply)) this.#addWrite(call);
      else this.#addRead(call);
    }
    for (const call of queries) this.#addRead(call);
    for (const { changes } of watches) {
      for (const [revision, group] of byRevision(changes)) {
        // A watch of some keys receives only some changes of a revision.
        if (group.length > (this.#changes.get(revision)?.length ?? 0)) this.#changes.set(revision, group);
      }
    }
  }

  run(): void {
    const revisions = new Set([...this.#writes.keys(), ...this.#reads.keys(), ...this.#changes.keys()]);
    for (const revision of [...revisions].sort((one, other) => one - other)) {
      if (revision > this.store.revision) this.#write(revision);
      for (const call of this.#reads.get(revision) ?? []) this.#checkRead(call);
    }
  }

  #addWrite(call: AnsweredCall): void {
    const { revision } = call.answer.reply;
    const other = this.#writes.get(revision);
    if (other !== undefined)
      throw new StoreViolation(
        'a revision belongs to one write',
        `clients ${other.client} and ${call.client} both wrote revision ${revision}`,
      );
    this.#writes.set(revision, call);
  }

  #addRead(call: AnsweredCall | QueryCall): void {
    const { revision } = call.answer.reply;
    const others = this.#reads.get(revision);
    if (others === undefined) this.#reads.set(revision, [call]);
    else others.push(call);
  }

  #write(revision: number): void {
    this.store.skipTo(revision - 1);
    const call = this.#writes.get(revision);
    const changes = this.#changes.get(revision);
    if (call !== undefined) this.#checkTransaction(call);
    else if (changes !== undefined) this.#findWriter(revision, changes);
    this.store.skipTo(revision);
  }

  #checkTransaction({ client, transaction, answer }: AnsweredCall): void {
    const { revision } = answer.reply;
    const outcome = this.store.evaluate(transactionOf(transaction));
    const expected = typeof outcome === 'string' ? outcome : outcomeText(transaction, outcome);
    this.#compare(client, revision, resultText(answer.reply), expected);
    if (typeof outcome !== 'string') this.store.commit(outcome);
  }

  /** A write without an answer explains these changes. A deletion has no text of its own, so it can explain several. */
  #findWriter(revision: number, changes: readonly Change[]): void {
    const seen = listText(changes.map(changeText));
    for (const call of this.#unanswered) {
      if (revision <= this.sightings.before(call.calledAt)) continue;
      const outcome = this.store.evaluate(transactionOf(call.transaction));
      if (typeof outcome === 'string' || listText(outcome.events.map(eventText)) !== seen) continue;
      if (changes.some(({ kind }) => kind === 'put')) this.#unanswered.delete(call);
      this.store.commit(outcome);
      return;
    }
    throw new StoreViolation(
      'each change comes from one call',
      `no request accounts for the changes in revision ${revision}: ${seen}`,
    );
  }

  #checkRead(call: AnsweredCall | QueryCall): void {
    if ('transaction' in call) {
      const { client, transaction, answer } = call;
      const outcome = this.store.evaluate(transactionOf(transaction));
      const expected = typeof outcome === 'string' ? outcome : outcomeText(transaction, outcome);
      this.#compare(client, answer.reply.revision, resultText(answer.reply), expected);
      return;
    }
    const { client, query, answer } = call;
    const { revision, entries, hasMore } = answer.reply;
    const at = query.revision ?? revision;
    const all = this.store.range(rangeOf(query.keys), this.store.keysAt(at));
    const expected = (query.limit > 0 ? all.slice(0, query.limit) : all).map(([key, value]) =>
      referenceText([key, query.keysOnly ? { ...value, value: '' } : value]),
    );
    const more = (isCut: boolean) => (isCut ? ', and more' : '');
    this.#compare(
      client,
      at,
      `${listText(entries.map(entryText))}${more(hasMore)}`,
      `${listText(expected)}${more(expected.length < all.length)}`,
    );
  }

  #compare(client: string, revision: number, answer: string, expected: string): void {
    if (answer === expected) return;
    throw new StoreViolation(
      'an answer fits the state at its revision',
      `client ${client} received at revision ${revision}: ${answer}; expected: ${expected}`,
    );
  }
}

/** Compares a watch with all changes of its keys. It may have ended before the last ones. */
function checkWatch(watch: WatchRecord, { compactions }: StoreHistory, store: ReferenceStore): void {
  const { client, fromRevision, changes, compactRevision } = watch;
  const range = rangeOf(watch.keys);
  const expected = store.events.filter(
    ({ revision, key }) => revision >= fromRevision && isInRange(key, range),
  );
  for (const [index, { at, change }] of changes.entries()) {
    const event = expected[index];
    const mayMissPrevious = compactions.some(
      (compaction) => compaction.at <= at && compaction.revision >= revisionOf(change),
    );
    if (event !== undefined && isSame(change, event, mayMissPrevious)) continue;
    const describe = (text: string, previous: string | undefined) => `${text} after ${previous ?? 'nothing'}`;
    throw new StoreViolation(
      'a watch receives every change once and in order',
      `client ${client} watched from revision ${fromRevision}, and received ${describe(changeText(change), previousText(change))}; expected: ` +
        (event === undefined ? 'nothing' : describe(eventText(event), beforeText(event))),
    );
  }
  const last = changes.at(-1);
  const next = last === undefined ? fromRevision : revisionOf(last.change) + 1;
  if (compactRevision !== undefined && compactRevision <= next)
    throw new StoreViolation(
      'a watch ends only if it missed a change',
      `client ${client} watched through revision ${next - 1}, and the watch was cancelled because the changes before ${compactRevision} were compacted`,
    );
}

function isSame(change: Change, event: ReferenceEvent, mayMissPrevious: boolean): boolean {
  if (changeText(change) !== eventText(event)) return false;
  const previous = previousText(change);
  return previous === beforeText(event) || (previous === undefined && mayMissPrevious);
}
