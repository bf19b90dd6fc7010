import type { GroupUse, QuotaStatus } from '../../../gen/synod/quota/v1/quota.js';
import { formatSize } from '../format.js';
import { keyText } from '../shards/calls.js';
import { prefixField, table } from '../usage/output.js';

const rootGroup = 1;
const noUse: GroupUse = { group: rootGroup, keys: 0, bytes: 0, isCounting: false };

const ofLimit = (used: number, limit: number, format: (amount: number) => string): string =>
  limit === 0 ? format(used) : `${format(used)} of ${format(limit)}`;

function usedText({ limitKeys, limitBytes }: QuotaStatus, { keys, bytes, isCounting }: GroupUse): string {
  if (isCounting) return 'counting';
  if (limitKeys + limitBytes === 0) return '-';
  const percent = Math.max((100 * keys) / (limitKeys || Infinity), (100 * bytes) / (limitBytes || Infinity));
  return `${Math.floor(percent)}%`;
}

function rowsOf(quota: QuotaStatus): string[][] {
  const { prefix, uses, rateBytesPerSecond, headroomBytes } = quota;
  const headroom = headroomBytes && quota.limitBytes > 0 ? ` + ${formatSize(headroomBytes)}` : '';
  const namesGroups = uses.some(({ group }) => group !== rootGroup);
  return (uses.length === 0 ? [noUse] : uses).map((use) => [
    usedText(quota, use),
    ofLimit(use.keys, quota.limitKeys, String),
    ofLimit(use.bytes, quota.limitBytes, formatSize) + headroom,
    rateBytesPerSecond === 0 ? '-' : `${formatSize(rateBytesPerSecond)}/s`,
    namesGroups ? `${keyText(prefix)} in group ${use.group}` : keyText(prefix),
  ]);
}

export const quotaTable = (quotas: readonly QuotaStatus[]): string[] =>
  table(['USED', 'KEYS', 'BYTES', 'WRITE RATE', 'QUOTA'], quotas.flatMap(rowsOf));

/** Follows another table, and is empty without quotas. */
export const quotaSection = (quotas: readonly QuotaStatus[]): string[] =>
  quotas.length === 0 ? [] : ['', ...quotaTable(quotas)];

export const quotaJson = (quota: QuotaStatus): object => ({ ...quota, ...prefixField(quota.prefix) });
