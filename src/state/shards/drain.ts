import type { Place } from '../../../gen/synod/shard/v1/state.js';
import { placeOf, sum, type Account, type Weighed } from './accounts.js';
import { sizeText } from './room.js';
import { quotedKey } from '../mvcc/spans.js';

export interface Drain {
  /** Shards without weight are left out, because they are spread by count. */
  readonly moves: Place[];
  /** Why the keys do not fit; undefined if they do. */
  readonly problem: string | undefined;
}

const fullness = ({ weight, fairWeight }: Account): number => (fairWeight > 0 ? weight / fairWeight : weight);

/**
 * Gives each shard to the lightest group that has room for it, the heaviest one first.
 * @param liveBytes what the leaving groups report to hold, which is more recent than the sizes of their shards
 */
export function planDrain(
  leaving: readonly Weighed[],
  receivers: readonly Account[],
  liveBytes: number,
): Drain {
  const others = receivers.map((account) => ({ ...account }));
  const spareBytes = sum(others, (account) => account.spareBytes);
  const remedy = 'add a group with `synod group add`, raise --quota-backend-bytes, or delete keys';
  let problem =
    liveBytes > spareBytes
      ? `its keys need ${sizeText(liveBytes)}, but the other groups have room for ${sizeText(spareBytes)}; ${remedy}`
      : undefined;
  const moves: Place[] = [];
  const sorted = leaving.toSorted(
    (one, other) => other.weight - one.weight || other.neededBytes - one.neededBytes,
  );
  for (const weighed of sorted) {
    const { shard, weight, neededBytes, middle } = weighed;
    const receiver = others
      .sort((one, other) => fullness(one) - fullness(other))
      .find((account) => account.spareBytes >= neededBytes);
    if (receiver === undefined) {
      const advice =
        middle === undefined ? remedy : `divide it with \`synod shard split ${quotedKey(middle)}\``;
      problem ??= `no group has room for the ${sizeText(neededBytes)} of the shard at ${quotedKey(shard.start)}; ${advice}`;
      continue;
    }
    receiver.weight += weight;
    receiver.spareBytes -= neededBytes;
    if (weight > 0) moves.push(placeOf(weighed, receiver));
  }
  return { moves, problem };
}
