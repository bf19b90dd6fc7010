import type { Slot } from '../replicated-log/ids.js';
import { foundedBy, type Membership } from '../replicated-log/membership.js';
import type { LogObserver } from '../replicated-log/observer.js';
import type { Member } from '../replicated-log/peer-registry.js';
import {
  initialHistoryLimits,
  keptRequestLimits,
  usedHistoryLimitBytes,
  type KeptRequestLimits,
  type SessionParameters,
} from './limits.js';
import { untilCompacted, type HistoryLimits } from './mvcc/history.js';
import type { Result } from './operation.js';

/** Called after each applied slot with its commands and results. Used by the simulator. */
export type ApplyObserver = (slot: Slot, commands: readonly Uint8Array[], results: readonly Result[]) => void;

export interface KeyValueStateOptions {
  readonly sessionParameters: SessionParameters;
  /** Snapshots record it as their origin. Default: that of the last installed snapshot. */
  readonly clusterId?: string | undefined;
  /** Before the first command; default: the latest. */
  readonly initialStateVersion?: number | undefined;
  /** For tests: the latest version that earlier software applies. */
  readonly maximumStateVersion?: number | undefined;
  /** For tests: smaller limits of the history, the same on all replicas. */
  readonly historyLimits?: HistoryLimits | undefined;
  /** For tests: the limit once the versioned store is used. Default: that of `historyLimits`, if they are given. */
  readonly usedHistoryLimitBytes?: number | undefined;
  /** For tests: a smaller table of request ids, the same on all replicas. */
  readonly keptRequestLimits?: KeptRequestLimits | undefined;
  /** The voters of a new cluster, the same on all replicas; default: none, for engines that do not vote. */
  readonly members?: readonly Member[];
  /** For tests: a shorter distance from a change of the members to its first slot, the same on all replicas. */
  readonly changeDistanceSlots?: number | undefined;
  /** For tests: a lower limit for the cost of a slot, the same on all replicas. */
  readonly slotLimitBytes?: number | undefined;
  /** See `Backend.tombstonesLimitBytes`. */
  readonly tombstonesLimitBytes?: number;
  /** For tests: fewer fragments in each chunk of a snapshot, so that a small state has several. */
  readonly chunkLimitFragments?: number | undefined;
  /** Called at each checkpoint with the digest after `slot`. */
  readonly onCheckpoint?: (slot: Slot, digest: Uint8Array) => void;
  readonly checkpointIntervalSlots?: number | undefined;
  readonly onApply?: ApplyObserver | undefined;
  readonly observer?: LogObserver | undefined;
}

/** The membership of a new cluster. */
export const foundersOf = ({ members = [] }: KeyValueStateOptions, nextId?: number): Membership =>
  foundedBy(
    members.map(({ id }) => id),
    nextId,
  );

export const historyLimitsOf = ({ historyLimits }: KeyValueStateOptions): HistoryLimits =>
  historyLimits ?? initialHistoryLimits;

export const keptRequestLimitsOf = (
  options: Pick<KeyValueStateOptions, 'keptRequestLimits'>,
): KeptRequestLimits => options.keptRequestLimits ?? keptRequestLimits;

/** The limit of the history once the versioned store is used. @param setBytes by a command; 0 if none has set it */
export function usedHistoryLimitOf(options: KeyValueStateOptions, setBytes: number): number {
  if (setBytes === untilCompacted) return setBytes;
  const highest =
    options.usedHistoryLimitBytes ?? options.historyLimits?.historyBytes ?? usedHistoryLimitBytes;
  return setBytes > 0 ? Math.min(setBytes, highest) : highest;
}
