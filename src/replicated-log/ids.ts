declare const brand: unique symbol;

/** Id of a cluster member: a positive integer. Ids need not be consecutive. */
export type ReplicaId = number & { readonly [brand]: 'ReplicaId' };

/** Id of a data directory; in memory, of a process (R1). */
export type Incarnation = string & { readonly [brand]: 'Incarnation' };

/** A position in the log, from 0. */
export type Slot = number;

const isReplicaId = (value: number): value is ReplicaId => Number.isSafeInteger(value) && value > 0;
const isIncarnation = (value: string): value is Incarnation => value.length > 0 && value.length <= 64;

/** @throws RangeError if `value` is not a positive integer */
export function replicaId(value: number): ReplicaId {
  if (!isReplicaId(value)) throw new RangeError(`replica id ${value} is not a positive integer`);
  return value;
}

/** @throws RangeError if `value` is empty or longer than 64 characters */
export function incarnation(value: string): Incarnation {
  if (!isIncarnation(value)) throw new RangeError(`incarnation "${value}" must have 1 to 64 characters`);
  return value;
}

export const majorityOf = (memberCount: number): number => Math.floor(memberCount / 2) + 1;
