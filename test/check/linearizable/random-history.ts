import type { Answer, HistoryEntry } from '../../../src/check/history/history.js';
import type { Operation } from '../../../src/state/operation.js';
import { Store } from '../../../src/state/upgrade/store.js';
import type { Random } from '../../../src/runtime/random.js';

export interface RandomHistoryOptions {
  readonly clients: number;
  readonly operations: number;
  readonly keys: number;
  /** Operation kinds with their relative frequency. */
  readonly kinds: readonly Operation['kind'][];
  /** Value of the n-th operation. */
  readonly value: (number: number) => string;
  /** Percentage of calls without an answer. Half of them are executed anyway, some late. */
  readonly unknownPercent: number;
  /** Times are integers, and a call takes at most twice this long. Small values cause many ties. */
  readonly halfCallTime: number;
}

interface PlannedCall {
  readonly client: string;
  readonly operation: Operation;
  readonly calledAt: number;
  /** When the operation takes effect; Infinity if never. */
  readonly runsAt: number;
  readonly endsAt: number;
  readonly isAnswered: boolean;
}

export const pick = <Item>(random: Random, items: readonly Item[]): Item =>
  items[random.below(items.length)]!;

function plannedCall(
  random: Random,
  options: RandomHistoryOptions,
  number: number,
  free: number[],
): PlannedCall {
  const { clients, keys, kinds, value, unknownPercent, halfCallTime } = options;
  const client = number % clients;
  const calledAt = free[client]! + random.below(3);
  const ranAt = calledAt + random.below(halfCallTime + 1);
  const endsAt = ranAt + random.below(halfCallTime + 1);
  free[client] = endsAt;
  const isAnswered = random.below(100) >= unknownPercent;
  const lateBy = random.below(2) === 0 ? 0 : random.below(10 * halfCallTime + 1);
  const runsAt = isAnswered ? ranAt : random.below(2) === 0 ? Infinity : ranAt + lateBy;
  const [kind, key] = [pick(random, kinds), `key${random.below(keys)}`];
  const operation: Operation = kind === 'get' ? { kind, key } : { kind, key, value: value(number) };
  return { client: String(client), operation, calledAt, runsAt, endsAt, isAnswered };
}

function answerOf(store: Store, operation: Operation): Answer {
  const result = operation.kind === 'get' ? store.get(operation) : store.write(operation);
  if (
    result.kind === 'get' ||
    result.kind === 'put' ||
    result.kind === 'append' ||
    result.kind === 'put-hash'
  ) {
    return result;
  }
  throw new Error(`the store refused: ${result.kind}`);
}

/** Generates a history by executing the operations one at a time, so it is linearizable. */
export function randomLegalHistory(random: Random, options: RandomHistoryOptions): HistoryEntry[] {
  const free = Array.from({ length: options.clients }, () => 0);
  const calls = Array.from({ length: options.operations }, (_call, number) =>
    plannedCall(random, options, number, free),
  );
  const store = new Store();
  return [...calls]
    .sort((one, other) => (one.runsAt === other.runsAt ? 0 : one.runsAt - other.runsAt))
    .map(({ client, operation, calledAt, runsAt, endsAt, isAnswered }): HistoryEntry => {
      const answer = runsAt === Infinity ? undefined : answerOf(store, operation);
      return {
        client,
        operation,
        calledAt,
        end:
          isAnswered && answer !== undefined
            ? { kind: 'answered', at: endsAt, answer }
            : { kind: 'unknown', gaveUpAt: endsAt },
      };
    });
}

const shown = ({ end }: HistoryEntry): string | undefined => {
  if (end.kind === 'unknown') return undefined;
  if (end.answer.kind === 'get') return end.answer.value;
  return end.answer.kind === 'put-hash' ? end.answer.previousValue : undefined;
};

/** Replaces the value in the answer of an entry. */
function withObservedValue(entry: HistoryEntry, value: string): HistoryEntry {
  const { end } = entry;
  if (end.kind === 'unknown') return entry;
  if (end.answer.kind === 'get') {
    return { ...entry, end: { ...end, answer: { kind: 'get', value, found: value !== '' } } };
  }
  if (end.answer.kind !== 'put-hash') return entry;
  return { ...entry, end: { ...end, answer: { kind: 'put-hash', previousValue: value } } };
}

/**
 * Applies a random change to an entry. Returns nothing if the entry is removed, although its effect may have been
 * observed.
 */
function mutateEntry(random: Random, entry: HistoryEntry, values: readonly string[]): HistoryEntry[] {
  const { end } = entry;
  if (end.kind === 'unknown' || random.below(12) === 0) return [];
  const others = values.filter((value) => value !== shown(entry));
  if (shown(entry) !== undefined && others.length > 0 && random.below(4) > 0) {
    return [withObservedValue(entry, pick(random, others))];
  }
  // Shortens the call to start at its answer, or to end at its start.
  return random.below(2) === 0
    ? [{ ...entry, calledAt: end.at }]
    : [{ ...entry, end: { ...end, at: entry.calledAt } }];
}

/** Applies a few random changes, which may or may not make the history illegal. */
export function mutateHistory(random: Random, history: readonly HistoryEntry[]): HistoryEntry[] {
  let entries = [...history];
  for (let left = 1 + random.below(3); left > 0 && entries.length > 0; left -= 1) {
    const values = ['', 'a', ...entries.flatMap((entry) => shown(entry) ?? [])];
    const showingEntries = entries.filter((entry) => shown(entry) !== undefined);
    const entry = pick(random, showingEntries.length > 0 && random.below(3) > 0 ? showingEntries : entries);
    entries = entries.flatMap((other) => (other === entry ? mutateEntry(random, entry, values) : other));
  }
  return entries;
}
