import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { HashSum } from '../../runtime/hash.js';
import type { Logger } from '../../runtime/logger.js';
import { ReadExpired } from '../../runtime/table.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import type { StoreView } from '../../state/mvcc/store.js';

const firstScrubMs = 10 * 60_000;
const scrubIntervalMs = 24 * 3_600_000;
/** After each slice of 5 ms, so that a scrub takes a tenth of one core. */
const pauseMs = 45;

/** Reads every version, which verifies its checksum, and compares their sum with the digest. @throws TableDamage, ReadExpired */
export async function scrub(view: StoreView, clock: Clock, signal: CancelSignal): Promise<void> {
  const sum = new HashSum();
  sum.subtract(view.sum);
  let slices = new TimeSlices(clock);
  for (const kind of ['newest', 'superseded'] as const) {
    for (const version of view.steps(kind)) {
      if (version !== undefined) sum.add(version);
      if (!slices.isOver(version?.value.length)) continue;
      await clock.sleep(pauseMs, signal);
      await view.ahead.takeLoad();
      if (signal.aborted) throw new ReadExpired();
      slices = new TimeSlices(clock);
    }
  }
  const { stored } = view.reader;
  if (stored !== undefined && (sum.first !== 0 || sum.second !== 0))
    throw stored.table.damaged('its records do not match the digest');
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
    const view = state.versions?.stored && state.snapshot().view.store.versions;
    if (view === undefined) continue;
    try {
      await scrub(view, clock, signal);
      logger.info('state-scrubbed', 'verified the state file', { revision: view.revision });
      delayMs = scrubIntervalMs;
    } catch (error) {
      if (!(error instanceof ReadExpired)) throw error;
    }
  }
}
