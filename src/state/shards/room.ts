// A target that a move fills to its quota rejects the writes of its other shards. Sizes are therefore compared before and during a move,
// and the target keeps a margin. These checks are outside the log, which only rejects a piece that exceeds the quota itself.

import type { QuotaUse } from '../../../gen/synod/group/v1/group.js';
import { entryBytes } from '../quotas/quota.js';

/** As much as clears the alarm of the quota. */
const marginShare = 0.1;

/** What moves may still add to a group. Infinity if it has no quota, or has not reported it. */
export const spareBytesOf = (use: QuotaUse | undefined): number =>
  use === undefined || use.quotaBytes === 0
    ? Infinity
    : Math.max(0, Math.floor((1 - marginShare) * use.quotaBytes) - use.usedBytes);

/** What keys count towards a quota, without their history. */
export const neededBytesOf = (keyCount: number, bytes: number): number => bytes + entryBytes * keyCount;

export const sizeText = (bytes: number): string =>
  bytes < 2 ** 20 ? `${Math.ceil(bytes / 2 ** 10)} KiB` : `${(bytes / 2 ** 20).toFixed(1)} MiB`;

export const noRoomIn = (target: number): string =>
  `the keys exceed the quota of group ${target}, less its margin of a tenth; raise it, or choose another group`;
