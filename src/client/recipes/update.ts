/** Optimistic transactions: read, compute, and commit if the keys that were read have not changed. */
import { anySignal, shareable, withDeadline } from '../../runtime/abort.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { bytes, invalid } from '../checks.js';
import { ClerkError } from '../errors.js';
import type { CallLimits } from '../calls/retry-loop.js';
import type { StoreClient } from '../store/client.js';
import { Entry, type Bytes, type Step, type Transaction, type TransactionResult } from '../store/requests.js';

/** What an update does with a key: a value replaces it, `null` deletes it, and `undefined` leaves it unchanged. */
export type NewValue = Bytes | null | undefined;

/** One item for each of the keys, in their order. */
export type ForEachKey<Names extends readonly string[], Item> = { -readonly [Index in keyof Names]: Item };

export type Awaitable<Value> = Value | PromiseLike<Value>;

type Entries = (Entry | undefined)[];

export type ComputeOne = (entry: Entry | undefined) => Awaitable<NewValue>;
export type ComputeAll = (entries: Entries) => Awaitable<readonly NewValue[] | undefined>;

const longestPauseMs = 2000;
/** Far below the 65,536 request ids that a store remembers, because users share them, and large responses displace more. */
const rememberedRevisions = 1024;

interface KeyUpdate {
  readonly key: string;
  readonly entry: Entry | undefined;
  readonly value: NewValue;
}

/**
 * Returns the entries after the update. Only a failed comparison starts another round: after a commit with an unknown outcome, a
 * further one could apply the change twice.
 * @throws ClerkError, or the error of `compute`
 */
export async function updateKeys(
  store: StoreClient,
  keys: readonly string[],
  compute: ComputeAll,
  { timeoutMs = store.options.timeoutMs, signal }: CallLimits = {},
): Promise<Entries> {
  if (new Set(keys).size < keys.length) throw invalid('keys must not contain a key twice');
  const { clock, closing, random } = store.options;
  const deadlineMs = clock.now() + timeoutMs;
  const interruptible = <Value>(wait: (ended: CancelSignal) => Promise<Value>): Promise<Value> => {
    if (signal === undefined) return wait(closing);
    const either = anySignal(shareable(signal), closing);
    return wait(either.signal).finally(either.release);
  };
  const remaining = (): CallLimits => {
    if (clock.now() >= deadlineMs) throw notUpdated('timed-out');
    return { timeoutMs: deadlineMs - clock.now(), ...(signal && { signal }) };
  };
  for (let round = 1; ; round += 1) {
    const startMs = clock.now();
    const before = await read(store, keys, remaining());
    const entries = before.results.map((found) => (typeof found === 'object' ? found[0] : undefined));
    const computing = Promise.resolve(compute([...entries]));
    const values = await interruptible((ended) =>
      withDeadline(computing, { clock, deadlineMs, signal: ended }, notUpdated),
    );
    if (values === undefined) return entries;
    checkValues(values, keys);
    const updates = keys.map((key, index) => ({ key, entry: entries[index], value: values[index] }));
    const then = updates.flatMap(stepsOf);
    if (then.length === 0) return entries;
    const unchanged = updates.map(({ key, entry }) => ({ key, revision: entry?.revision ?? 0 }));
    const { succeeded, revision } = await commit(
      store,
      { if: unchanged, then },
      before.revision,
      remaining(),
    );
    if (succeeded) return updates.map((update) => entryAfter(update, revision));
    // Contenders avoid each other only if their pauses are long in relation to a round.
    const windowMs = 2 ** round * Math.max(1, clock.now() - startMs);
    const pauseMs = random.between(0, Math.min(windowMs, longestPauseMs, timeoutMs / 10));
    await interruptible((ended) =>
      clock.sleep(Math.min(pauseMs, Math.max(0, deadlineMs - clock.now())), ended),
    );
  }
}

async function read(
  store: StoreClient,
  keys: readonly string[],
  limits: CallLimits,
): Promise<TransactionResult> {
  try {
    return await store.transact({ then: keys.map((key) => ({ get: key })) }, limits);
  } catch (error) {
    if (!(error instanceof ClerkError)) throw error;
    // The caller needs the outcome of the update, which has written nothing.
    const { kind, message, reason, failures } = error;
    throw new ClerkError({ kind, message, failures, outcome: 'not-executed', ...(reason && { reason }) });
  }
}

/** A store that has forgotten the request id executes a retry again, whose comparison then fails because of the first attempt. */
async function commit(
  store: StoreClient,
  transaction: Transaction,
  readRevision: number,
  limits: CallLimits,
): Promise<TransactionResult> {
  let copies = 0;
  const result = await store.transact(transaction, limits, () => (copies += 1));
  if (result.succeeded || copies === 0 || result.revision - readRevision <= rememberedRevisions)
    return result;
  throw new ClerkError({
    kind: 'timed-out',
    message: 'the outcome of the update is unknown: its response was lost, and the keys have changed since',
    outcome: 'unknown',
    reason: 'OUTCOME_UNKNOWN',
    failures: [],
  });
}

function checkValues(values: unknown, keys: readonly string[]): void {
  if (!Array.isArray(values) || values.length !== keys.length)
    throw invalid('compute must return an array with one value for each key');
  for (const [index, key] of keys.entries())
    bytes(values[index] ?? '', `the new value of ${JSON.stringify(key)}`);
}

const leaseOf = (entry: Entry | undefined) => entry?.leaseId !== undefined && { leaseId: entry.leaseId };

function stepsOf({ key, entry, value }: KeyUpdate): Step[] {
  if (value === undefined) return [];
  return value === null ? [{ delete: key }] : [{ put: key, value, ...leaseOf(entry) }];
}

function entryAfter({ key, entry, value }: KeyUpdate, revision: number): Entry | undefined {
  if (value === undefined) return entry;
  if (value === null) return undefined;
  return new Entry({
    key,
    ...leaseOf(entry),
    bytes: Buffer.from(value),
    revision,
    createRevision: entry?.createRevision ?? revision,
    version: (entry?.version ?? 0) + 1,
  });
}

const notUpdated = (kind: 'aborted' | 'timed-out'): ClerkError =>
  new ClerkError({
    kind,
    message: kind === 'aborted' ? 'the update was aborted' : 'the update timed out',
    outcome: 'not-executed',
    failures: [],
  });
