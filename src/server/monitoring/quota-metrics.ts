import { isUtf8 } from 'node:buffer';
import { fromBinaryString } from '../../runtime/bytes.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import type { QuotaTable } from '../../state/quotas/table.js';
import { counter, gauge, type Family, type Labels } from './families.js';

/** A label must be UTF-8, and two prefixes must not share one. */
export function prefixLabel(prefix: string): string {
  const bytes = fromBinaryString(prefix);
  return isUtf8(bytes) && !prefix.startsWith('0x') ? bytes.toString() : `0x${bytes.toString('hex')}`;
}

export type LabelOf = (prefix: string) => string;

/** Numbers the prefixes in their order, so that alerts work without them. A hash would not do, because prefixes can be guessed. */
export function hiddenLabels(quotas: QuotaTable | undefined): LabelOf {
  const numbers = new Map(quotas?.entries.map(({ prefix }, index) => [prefix, index + 1]));
  return (prefix) => `#${numbers.get(prefix) ?? 0}`;
}

type Series = readonly [Labels, number | undefined];

export function prefixQuotaMetrics(state: KeyValueStateMachine | undefined, labelOf: LabelOf): Family[] {
  const byResource = (prefix: string, amounts: Record<string, number | undefined>): Series[] =>
    Object.entries(amounts).map(([resource, amount]) => [{ prefix: labelOf(prefix), resource }, amount]);
  const quotas = state?.administration.quotas?.entries ?? [];
  const uses = state?.prefixUses ?? [];
  const activity = (field: 'writtenBytes' | 'rejectedWrites'): Series[] =>
    quotas.map(({ prefix }) => [{ prefix: labelOf(prefix) }, state?.meter.activityOf(prefix)[field]]);
  return [
    gauge(
      'synod_prefix_quota_limit',
      'Limit of the keys, the bytes or the bytes written per second of a prefix.',
      quotas.flatMap(({ prefix, limitKeys, limitBytes, rateBytesPerSecond }) =>
        byResource(prefix, {
          keys: limitKeys || undefined,
          bytes: limitBytes || undefined,
          write_rate: rateBytesPerSecond || undefined,
        }),
      ),
    ),
    gauge(
      'synod_prefix_quota_used',
      'Current keys or bytes of a prefix with a quota, in this group.',
      uses.flatMap(({ prefix, keys, bytes }) => byResource(prefix, { keys, bytes })),
    ),
    counter(
      'synod_prefix_quota_written_bytes_total',
      'Total bytes of the keys and values that were put with a prefix, in this group.',
      activity('writtenBytes'),
    ),
    counter(
      'synod_prefix_quota_rejected_writes_total',
      'Total number of writes that exceeded the keys or bytes of a prefix, in this group.',
      activity('rejectedWrites'),
    ),
  ];
}
