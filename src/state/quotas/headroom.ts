/**
 * Some clients must write before they can delete: Kubernetes first marks a pod as terminating. From state version 16 on, the headroom of a
 * quota admits such small updates beyond its limit of bytes. It begins at the limit. A prefix can be far above that, after the limit was
 * lowered or a shard has arrived. The headroom then begins at the lowest usage since, so it is still a fixed total that deletions refill.
 */

import type { Quota, QuotaTable } from './table.js';

/** One write can take this much of the headroom. Part of the state version. */
export const headroomStepBytes = 4096;

/** Returns the usage at which the headroom begins now. */
export function headroomBaseOf(
  { limitBytes, headroomBytes = 0 }: Quota,
  usedBytes: number,
  lastBaseBytes = 0,
): number {
  const baseBytes = Math.max(limitBytes, Math.min(lastBaseBytes, usedBytes));
  // No write can have caused a usage beyond the headroom.
  return usedBytes > baseBytes + headroomBytes ? usedBytes : baseBytes;
}

export const hasHeadroom = (quotas: readonly Pick<Quota, 'headroomBytes'>[] = []): boolean =>
  quotas.some(({ headroomBytes }) => headroomBytes !== undefined);

/** Returns what a release with state version 15 decodes of a table. */
export const withoutHeadroom = (table: QuotaTable | undefined): QuotaTable | undefined =>
  table && { ...table, entries: table.entries.map((quota) => ({ ...quota, headroomBytes: undefined })) };
