import { seededRandom, type Random } from '../../../src/runtime/random.js';

export function shuffled<Item>(items: readonly Item[], random: Random): Item[] {
  const keyed = items.map((item) => ({ item, key: random.between(0, 1) }));
  return keyed.sort((left, right) => left.key - right.key).map(({ item }) => item);
}

/** True with a probability of 1/2. */
export const heads = (random: Random): boolean => random.below(2) === 0;

/** A value that is unique with high probability. */
export const randomNumeral = (random: Random): string => String(random.below(2 ** 31));

/** Returns an independent random source for one of several concurrent actors, so that their timing has no influence. */
export const ownStream = (random: Random): Random => seededRandom(random.below(2 ** 31));
