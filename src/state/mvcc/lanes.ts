/** Each group writes at revisions that equal its number modulo this, so that no two writes share one (S1). */
export const laneCount = 1024;

/** Above it, the store accepts no more data. The rest of the exact numbers is left for deletions. */
export const lastRevision = 2 ** 53 - 2 ** 42;

export const nextInLane = (revision: number, lane: number): number =>
  revision + laneCount - ((revision + laneCount - lane) % laneCount);
