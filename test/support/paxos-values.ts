import * as fc from 'fast-check';
import type { Ballot } from '../../src/replicated-log/ballot.js';
import { replicaId, type ReplicaId } from '../../src/replicated-log/ids.js';

/** Values of these tests are plain text. */
export const valueOf = (text: string): Uint8Array => new TextEncoder().encode(text);
export const textOf = (value: Uint8Array): string => new TextDecoder().decode(value);

export const ballotOf = (round: number, replica: number): Ballot => ({ round, replica: replicaId(replica) });

/** A small range, so that ballots often collide. */
export const ballots: fc.Arbitrary<Ballot> = fc
  .tuple(fc.integer({ min: 1, max: 4 }), fc.integer({ min: 1, max: 3 }))
  .map(([round, replica]) => ballotOf(round, replica));

/** Reference model of the ballot order. */
export const isLower = (left: Ballot, right: Ballot): boolean =>
  left.round < right.round || (left.round === right.round && left.replica < right.replica);

/** Reference model: returns the item with the highest ballot. */
export const highest = <Item extends { readonly ballot: Ballot }>(items: readonly Item[]): Item | undefined =>
  items.find((item) => items.every((other) => !isLower(item.ballot, other.ballot)));

export const replicas = (count: number): ReplicaId[] =>
  Array.from({ length: count }, (_, index) => replicaId(index + 1));
