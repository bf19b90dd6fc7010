import { copyOf } from '../../runtime/bytes.js';

export type Amounts<Field extends string> = Record<Field, number>;

export interface KeyAmounts<Field extends string> {
  readonly key: string;
  readonly amounts: Amounts<Field>;
}

const countersLimit = 4;
/** Bounds the memory of a counter. */
const keyLimitBytes = 512;

/**
 * Finds the heaviest keys of a stream with a few counters, by the algorithm Space-Saving: a new key takes over the lightest counter with its
 * weight. A key with more than a quarter of the weight always ends with a counter. Its amounts are those since it took that, so they can be
 * too low, but never too high.
 */
export class HeavyKeys<Field extends string> {
  readonly #counters: { key: string; amounts: Amounts<Field>; weight: number }[] = [];

  constructor(
    private readonly fields: readonly Field[],
    private readonly weightOf: (amounts: Amounts<Field>) => number,
  ) {}

  add(key: string, amounts: Readonly<Amounts<Field>>): void {
    const weight = this.weightOf(amounts);
    if (key.length > keyLimitBytes) return;
    const own = this.#counters.find((counter) => counter.key === key);
    if (own !== undefined) {
      own.weight += weight;
      for (const field of this.fields) own.amounts[field] += amounts[field];
    } else if (this.#counters.length < countersLimit)
      this.#counters.push({ key: copyOf(key), amounts: { ...amounts }, weight });
    else if (weight > 0) {
      const lightest = this.#counters.reduce((one, other) => (one.weight <= other.weight ? one : other));
      lightest.key = copyOf(key);
      lightest.amounts = { ...amounts };
      lightest.weight += weight;
    }
  }

  /** Returns the counted keys with their shares of a total. */
  shares(total: Amounts<Field>): (KeyAmounts<Field> & { readonly share: number })[] {
    const totalWeight = this.weightOf(total) || 1;
    return this.#counters.map(({ key, amounts }) => ({
      key,
      amounts,
      share: this.weightOf(amounts) / totalWeight,
    }));
  }
}
