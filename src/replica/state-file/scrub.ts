import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { HashSum } from '../../runtime/hash.js';
import type { Logger } from '../../runtime/logger.js';
import { ReadExpired } from '../../runtime/table.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { unlimited } from '../../state/mvcc/key-range.js';
import type { Version } from '../../state/mvcc/version.js';
import { ReadView } from '../../state/reads/read-view.js';

const firstScrubMs = 10 * 60_000;
const scrubIntervalMs = 24 * 3_600_000;
/** A scrub takes a tenth of one core. */
const pausePerWork = 9;
/** After each slice of 5 ms. */
const pauseMs = 5 * pausePerWork;
const batchLimits = { keys: 1024, bytes: 4 * 2 ** 20 } as const;

/** Reads the index and the history, which verifies their checksums, and compares their sum with the digest. */
async function verifyDigest(state: KeyValueStateMachine, clock: Clock, signal: CancelSignal): Promise<void> {
  const view = state.snapshot().view.store.versions;
  if (view === undefined) return;
  const sum = new HashSum();
  sum.subtract(view.sum);
  let slices = new TimeSlices(clock);
  for (const kind of ['newest', 'superseded'] as const) {
    const needsValues = (view.ahead.needsValues = kind === 'superseded');
    for (const version of view.steps(kind)) {
      if (version !== undefined) sum.add(version);
      const valueBytes = needsValues ? (version?.value.length ?? 0) : 0;
      if (!slices.isOver((version?.key.length ?? 0) + valueBytes)) continue;
      await clock.sleep(pauseMs, signal);
      await view.ahead.takeLoad();
      if (signal.aborted) throw new ReadExpired();
      slices = new TimeSlices(clock);
    }
  }
  const { table } = view.reader;
  if (table !== undefined && (sum.first !== 0 || sum.second !== 0))
    throw table.damaged('its records do not match the digest');
}

/** Reads the present values. That can take hours, in which one view would keep compactions from freeing space, so each batch has its own. */
async function verifyValues(state: KeyValueStateMachine, clock: Clock, signal: CancelSignal): Promise<void> {
  for (let nextKey = ''; !signal.aborted;) {
    const beganMs = clock.now();
    let [keyCount, bytes] = [0, 0];
    const visit = ({ key, value }: Version): void => {
      nextKey = `${key}\0`;
      keyCount += 1;
      bytes += key.length + value.length;
    };
    const isDone = (): boolean => keyCount === batchLimits.keys || bytes >= batchLimits.bytes;
    const rest = await new ReadView(state, clock).scan(
      { key: nextKey, end: unlimited },
      visit,
      undefined,
      isDone,
      () => true,
    );
    if (rest === undefined) return;
    await clock.sleep(pausePerWork * (clock.now() - beganMs), signal);
  }
  throw new ReadExpired();
}

/** Reads every version, and returns the revision at which it began. @throws TableDamage, ReadExpired */
export async function scrub(
  state: KeyValueStateMachine,
  clock: Clock,
  signal: CancelSignal,
): Promise<number> {
  const revision = state.versions.revision;
  await verifyDigest(state, clock, signal);
  await verifyValues(state, clock, signal);
  return revision;
}

/** Scrubs soon after the start and then daily. @throws TableDamage */
export async function scrubRegularly(
  state: KeyValueStateMachine,
  clock: Clock,
  logger: Logger,
  signal: CancelSignal,
): Promise<void> {
  for (let delayMs = firstScrubMs; ;) {
    await clock.sleep(delayMs, signal);
    if (signal.aborted) return;
    delayMs = firstScrubMs;
    if (state.versions.backend.table === undefined) continue;
    try {
      const revision = await scrub(state, clock, signal);
      logger.info('state-scrubbed', 'verified the state file', { revision });
      delayMs = scrubIntervalMs;
    } catch (error) {
      if (!(error instanceof ReadExpired)) throw error;
    }
  }
}
