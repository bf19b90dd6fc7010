import type { RequestLimits } from '../limits.js';

/**
 * Where the quota comes from. The position in this list is stored in snapshots and covered by the digest.
 *
 * - `new`, `inherited`: no command has set it yet. An inherited state was upgraded or restored, so it can be of any size.
 * - `default`: the disk or the memory of the smallest member.
 * - `operator`: a flag.
 * - `waived`: an inherited state was above the default, and has no quota until an operator sets one.
 */
export const quotaOrigins = ['new', 'inherited', 'default', 'operator', 'waived'] as const;

/** The limits and alarms in the replicated state, from state version 6 on (R14). */
export interface ClusterLimits {
  readonly origin: (typeof quotaOrigins)[number];
  /** Limit of `usedBytes`; 0 for none. */
  readonly quotaBytes: number;
  /** Lowers `usedHistoryLimitBytes`, or is `untilCompacted`; 0 until a command has set it. */
  readonly historyBytes: number;
  /** Absent for the defaults. */
  readonly requests?: RequestLimits | undefined;
  /** The alarm that a write above the quota raises. */
  readonly isFull: boolean;
  /** The members for which an operator has raised the alarm, as etcd's ids in decimal. */
  readonly alarms: readonly string[];
}

export const newLimits: ClusterLimits = {
  origin: 'new',
  quotaBytes: 0,
  historyBytes: 0,
  isFull: false,
  alarms: [],
};

export const inheritedLimits: ClusterLimits = { ...newLimits, origin: 'inherited' };

export interface SetLimits extends Pick<ClusterLimits, 'quotaBytes' | 'historyBytes' | 'requests'> {
  readonly kind: 'set-limits';
  /** No operator has chosen the quota. */
  readonly isDefault: boolean;
}

export interface SetAlarm {
  readonly kind: 'set-alarm';
  readonly member: string;
  readonly isActive: boolean;
}

/** Commands from state version 6 on. */
export type LimitsCommand = SetLimits | SetAlarm;

// The following numbers are part of the state version.

/** Approximate memory of a key or a lease, apart from the bytes of key and value. */
export const entryBytes = 200;
/** Keeps the header of a snapshot within one chunk. Further alarms would change nothing for writes. */
const alarmLimit = 64;

interface StoreSize {
  readonly liveBytes: number;
  readonly historyQuotaBytes: number;
  readonly keyCount: number;
  readonly leases: { readonly size: number };
}

/** What counts against the quota. The history counts only if nothing but a compaction drops it. */
export const usedBytes = (store: StoreSize): number =>
  store.liveBytes + store.historyQuotaBytes + entryBytes * (store.keyCount + store.leases.size);

/** A fifth of the quota stays free, because the history begins to count as soon as a member gets a retention or `--keep-history`. */
export const roomForHistory = ({ quotaBytes }: ClusterLimits, used: number): number =>
  quotaBytes - Math.floor(quotaBytes / 5) - used;

export const hasAlarm = ({ isFull, alarms }: ClusterLimits): boolean => isFull || alarms.length > 0;

export const exceedsQuota = ({ quotaBytes }: ClusterLimits, bytes: number): boolean =>
  quotaBytes > 0 && bytes > quotaBytes;

/** Clears the alarm of the quota if a tenth of the quota is free. The margin keeps the alarm from flapping. */
export const afterFreeing = (limits: ClusterLimits, used: number): ClusterLimits =>
  exceedsQuota(limits, used + Math.floor(limits.quotaBytes / 10)) ? limits : { ...limits, isFull: false };

function withLimits(limits: ClusterLimits, command: SetLimits, used: number): ClusterLimits {
  const { quotaBytes, historyBytes, requests, isDefault } = command;
  const isWaived = limits.origin === 'waived' || (limits.origin === 'inherited' && used > quotaBytes);
  if (isDefault && isWaived) return { ...limits, origin: 'waived', historyBytes, requests };
  const changed: ClusterLimits = {
    ...limits,
    origin: isDefault ? 'default' : 'operator',
    quotaBytes,
    historyBytes,
    requests,
  };
  return quotaBytes === limits.quotaBytes ? changed : afterFreeing(changed, used);
}

function withAlarm(limits: ClusterLimits, { member, isActive }: SetAlarm): ClusterLimits {
  const { alarms } = limits;
  // All members hold the same state, so the alarm of the quota is cleared for all of them.
  if (!isActive) return { ...limits, isFull: false, alarms: alarms.filter((other) => other !== member) };
  return alarms.includes(member) || alarms.length >= alarmLimit
    ? limits
    : { ...limits, alarms: [...alarms, member] };
}

export const applyLimitsCommand = (
  limits: ClusterLimits,
  command: LimitsCommand,
  used: number,
): ClusterLimits =>
  command.kind === 'set-limits' ? withLimits(limits, command, used) : withAlarm(limits, command);
