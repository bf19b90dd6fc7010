import type * as wire from '../../../gen/synod/admin/v1/admin.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { PrefixUse } from '../quotas/meter.js';
import type { QuotaChange, QuotaTable } from '../quotas/table.js';

export const quotaChangeToWire = (change: QuotaChange): wire.QuotaChange => ({
  ...change,
  prefix: fromBinaryString(change.prefix),
});

export const quotaChangeFromWire = (change: wire.QuotaChange): QuotaChange => ({
  ...change,
  prefix: toBinaryString(change.prefix),
});

export const quotasToWire = ({ entries, ...revisions }: QuotaTable): wire.QuotaTable => ({
  ...revisions,
  entries: entries.map((quota) => ({ ...quota, prefix: fromBinaryString(quota.prefix) })),
});

export const quotasFromWire = ({ entries, ...revisions }: wire.QuotaTable): QuotaTable => ({
  ...revisions,
  entries: entries.map((quota) => ({ ...quota, prefix: toBinaryString(quota.prefix) })),
});

export const usesToWire = (uses: readonly PrefixUse[]): wire.PrefixUses => ({
  entries: uses.map((use) => ({
    ...use,
    prefix: fromBinaryString(use.prefix),
    cursor: use.cursor === undefined ? undefined : fromBinaryString(use.cursor),
  })),
});

export const usesFromWire = ({ entries }: wire.PrefixUses): PrefixUse[] =>
  entries.map((use) => ({
    ...use,
    prefix: toBinaryString(use.prefix),
    cursor: use.cursor && toBinaryString(use.cursor),
  }));
