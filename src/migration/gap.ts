/**
 * For every 1,000 revisions that a late watch gets, etcd decodes all history up to its present revision, and accepts no write meanwhile.
 * A snapshot blocks no write, so a copy takes the changes of a large gap from one.
 *
 * No call of etcd returns the size of a range of revisions, and one revision can have a byte or many megabytes. But between two
 * compactions, every change adds to the used part of etcd's file, so its growth measures the gap, however large the store is.
 */

import { MaintenanceService } from '../../gen/etcdserverpb/rpc.js';
import type { SourceSize } from '../../gen/synod/admin/v1/admin.js';
import type { Endpoints } from './endpoints.js';
import { isReadable } from './reads.js';

/** The largest gap that a watch is asked for, unless snapshots cannot shorten it. */
export const gapLimitBytes = 32 * 2 ** 20;
/** Decoding an event takes etcd about as long as copying this many bytes. */
const revisionBytes = 1024;

/** @param compactRevision of a compaction that etcd has had before this call */
export async function sizeOf(etcd: Endpoints, compactRevision: number): Promise<SourceSize> {
  const { header, dbSizeInUse } = await etcd.call(MaintenanceService.status, {});
  return { revision: Number(header?.revision ?? 0), usedBytes: Number(dbSizeInUse), compactRevision };
}

/**
 * Estimates what etcd must read for a watch of the changes after a revision. Without a usable earlier size, that may be the whole store.
 * @param earlier is usable if it is not newer than the revision, and no compaction has freed space since
 */
export async function gapBytesAfter(
  etcd: Endpoints,
  revision: number,
  earlier: SourceSize | undefined,
): Promise<number> {
  const now = await sizeOf(etcd, 0);
  if (now.revision <= revision) return 0;
  const isUsable =
    earlier !== undefined &&
    earlier.revision <= revision &&
    (await isReadable(etcd, Math.max(1, earlier.compactRevision)));
  // A file that has shrunk was defragmented, or belongs to another member. That can hide a growth, so it counts as one.
  const bytes = isUsable ? Math.abs(now.usedBytes - earlier.usedBytes) : now.usedBytes;
  return bytes + revisionBytes * (now.revision - revision);
}
