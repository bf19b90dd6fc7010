import type { UnitRule } from '../../../gen/synod/shard/v1/state.js';
import { isBorder } from './command-check.js';
import { unitOf } from './units.js';

export interface Weighted {
  readonly key: string;
  readonly weight: number;
}

/**
 * Returns a border between units that divides some keys near the middle of their weight. A short one keeps most lists and watches
 * within one shard.
 * @param keys sorted
 */
export function middleOf(rules: readonly UnitRule[], keys: readonly Weighted[]): string | undefined {
  const total = keys.reduce((sum, { weight }) => sum + weight, 0);
  const [low = '', high = ''] = [0.4, 0.6].map((share) => {
    let sum = 0;
    return keys.find(({ weight }) => (sum += weight) >= share * total)?.key;
  });
  let common = 0;
  while (common < low.length && low[common] === high[common]) common += 1;
  const unit = unitOf(rules, high.slice(0, common + 1));
  return [unit?.start ?? '', unit?.end ?? ''].find(
    (border) => isBorder(border) && border > (keys[0]?.key ?? '') && border <= (keys.at(-1)?.key ?? ''),
  );
}
