import type { CancelSignal } from '../runtime/cancellation.js';
import { defaultSliceLimits, SliceBudget, TimeSlices, type Sliced } from '../runtime/time-slices.js';
import { encodeCommand } from '../state/parts/command.js';
import type { KeyValueStateMachine } from '../state/machine.js';
import { withPrefix, type KeyRange } from '../state/mvcc/key-range.js';
import type { VersionReader } from '../state/mvcc/reader.js';
import type { ProposableLog } from './requests/frontend.js';
import type { ReplicaSettings } from './replica-options.js';

export interface CountingOptions {
  readonly settings: Pick<ReplicaSettings, 'clock' | 'helloIntervalMs' | 'overrides'>;
  readonly state: KeyValueStateMachine;
  readonly log: ProposableLog;
  /** See `actingReplica`. */
  readonly isActing: () => boolean;
  readonly closing: CancelSignal;
}

/** Returns the first key after one slice of work; undefined if the range ends before that. */
function* endOfPage(reader: VersionReader, range: KeyRange, page: SliceBudget): Sliced<string | undefined> {
  for (const [key] of reader.newest(range)) {
    if (page.isSpent && key > range.key) return key;
    page.spend(1, key.length);
    yield;
  }
  return undefined;
}

async function proposePage({ settings, state, log, closing }: CountingOptions): Promise<void> {
  const use = state.meter.uncounted;
  if (use?.cursor === undefined) return;
  const { prefix, cursor } = use;
  const rest = { ...withPrefix(prefix), key: cursor };
  const search = endOfPage(
    state.versions.backend.frozen(),
    rest,
    new SliceBudget(settings.overrides?.sliceLimits ?? defaultSliceLimits),
  );
  const end = await new TimeSlices(settings.clock).complete(search);
  await log.propose({ command: encodeCommand({ kind: 'count-prefix', prefix, end }), signal: closing });
}

/** Counts the prefixes of new quotas; see state/quotas/meter.ts. Only one page is in the log at a time, so other writes wait little. */
export function countNewQuotas(options: CountingOptions): void {
  const { settings, state, closing } = options;
  const isDue = (): boolean => state.meter.uncounted !== undefined && !closing.aborted;
  const pause = (): Promise<unknown> => settings.clock.sleep(settings.helloIntervalMs, closing);
  let isRunning = false;
  async function run(): Promise<void> {
    isRunning = true;
    do {
      await settings.clock.sleep(0, closing);
      // The cursor shows whether a page that failed is still due.
      await (options.isActing() ? proposePage(options).catch(pause) : pause());
    } while (isDue());
    isRunning = false;
  }
  const startIfDue = (): void => {
    if (!isRunning && isDue()) void run();
  };
  state.changed.add(startIfDue);
  startIfDue();
}
