import type { KeyValueStateMachine } from '../../state/machine.js';
import { withPrefix } from '../../state/mvcc/key-range.js';
import type { VersionedStore } from '../../state/mvcc/store.js';
import { liveBytesOf } from '../../state/mvcc/version.js';
import type { PrefixUse } from '../../state/quotas/meter.js';
import type { Quota } from '../../state/quotas/table.js';
import type { Simulation } from '../core/simulation.js';

/** Describes how a counter differs from the keys before its cursor; undefined if it does not. */
export function miscount(store: VersionedStore, use: PrefixUse): string | undefined {
  let keys = 0;
  let bytes = 0;
  for (const version of store.range(withPrefix(use.prefix))) {
    if (use.cursor !== undefined && version.key >= use.cursor) break;
    keys += 1;
    bytes += liveBytesOf(version);
  }
  if (keys === use.keys && bytes === use.bytes) return undefined;
  return `${use.prefix} has ${keys} keys and ${bytes} bytes, but ${use.keys} and ${use.bytes} are counted`;
}

/** @param lowest has the fewest keys and bytes since the quota was set */
const hasOutgrown = (quota: Quota, lowest: PrefixUse, after: PrefixUse): boolean =>
  after.keys > Math.max(quota.limitKeys || Infinity, lowest.keys) ||
  after.bytes > Math.max(quota.limitBytes || Infinity, lowest.bytes) + (quota.headroomBytes ?? 0);

/** Checks the quotas of prefixes at one replica, after each slot and each snapshot (R26). */
export function monitorPrefixQuotas(
  state: KeyValueStateMachine,
  simulation: Pick<Simulation, 'reportViolation'>,
): void {
  /** A quota that changes, or comes from a snapshot, is another object. */
  const lowestUses = new WeakMap<Quota, PrefixUse>();
  state.changed.add(() => {
    const { versions, prefixUses, administration } = state;
    for (const quota of administration.quotas?.entries ?? []) {
      const use = prefixUses.find(({ prefix }) => prefix === quota.prefix);
      const problem = use === undefined ? `${quota.prefix} has no counter` : miscount(versions, use);
      if (problem !== undefined)
        simulation.reportViolation('the counters of quotas equal a recount', problem);
      // A move may exceed a quota.
      if (use === undefined || use.cursor !== undefined || administration.sharding !== undefined) continue;
      const lowest = lowestUses.get(quota) ?? use;
      if (hasOutgrown(quota, lowest, use)) {
        const message = `${quota.prefix} has grown to ${use.keys} keys and ${use.bytes} bytes`;
        simulation.reportViolation('a prefix stays within its quota', message);
      }
      lowestUses.set(quota, {
        ...use,
        keys: Math.min(lowest.keys, use.keys),
        bytes: Math.min(lowest.bytes, use.bytes),
      });
    }
  });
}
