export const majorityOf = (voters: number): number => Math.floor(voters / 2) + 1;

/** Limits the search to 2^15 sets of voters. */
const searchLimitVoters = 15;

/**
 * The largest number of voters of which any choice may fail while one voter still reaches a majority; -1 if none does now.
 * With cut links, that can be less than the number of voters suggests.
 * @param running the voters that can vote
 */
export function mayFail<Voter>(
  running: readonly Voter[],
  majority: number,
  areLinked: (a: Voter, b: Voter) => boolean,
): number {
  const spare = running.length - majority;
  const reached = running.map((a) => running.map((b) => a === b || areLinked(a, b)));
  if (spare < 0 || reached.flat().every(Boolean)) return Math.max(spare, -1);
  if (running.length > searchLimitVoters) {
    // A lower bound: n may fail if more than n voters reach n more than a majority.
    const counts = reached.map((row) => row.filter(Boolean).length).sort((a, b) => b - a);
    return counts.findLastIndex((count, failed) => count - failed >= majority);
  }
  const masks = reached.map((row) =>
    row.reduce((mask, isReached, bit) => mask | (Number(isReached) << bit), 0),
  );
  let tolerated = spare;
  for (let failed = 0; failed < 2 ** running.length; failed += 1) {
    if (countBits(failed) > tolerated) continue;
    const hasQuorum = masks.some(
      (mask, bit) => (failed & (1 << bit)) === 0 && countBits(mask & ~failed) >= majority,
    );
    if (!hasQuorum) tolerated = countBits(failed) - 1;
  }
  return tolerated;
}

function countBits(mask: number): number {
  let count = 0;
  for (let rest = mask; rest !== 0; rest &= rest - 1) count += 1;
  return count;
}
