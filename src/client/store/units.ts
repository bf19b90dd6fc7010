import { toBinaryString } from '../../runtime/bytes.js';
import { unitOf } from '../../state/shards/units.js';

/** Returns equal results for the keys, as binary strings, that one transaction can use. */
export type UnitNamer = (key: string) => string | undefined;

/** @param rules as `ShardService` returns them */
export function unitNamer(
  rules: readonly { readonly prefix: Uint8Array; readonly depth: number }[],
): UnitNamer {
  const converted = rules.map(({ prefix, depth }) => ({ prefix: toBinaryString(prefix), depth }));
  return (key) => unitOf(converted, key)?.start;
}
