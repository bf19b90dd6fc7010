import type { HeldBack } from '../../../gen/synod/usage/v1/usage.js';
import { toBinaryString } from '../../runtime/bytes.js';

const rowsLimit = 1000;

/** Adds up the requests that wait or were rejected, by client, cause and prefix. */
export class HeldBackSums {
  readonly #rows = new Map<string, HeldBack>();

  add(row: HeldBack): void {
    const name = JSON.stringify([row.client, row.cause, toBinaryString(row.prefix)]);
    const sum = this.#rows.get(name);
    if (sum !== undefined) sum.requests += row.requests;
    else if (this.#rows.size < rowsLimit) this.#rows.set(name, { ...row });
  }

  largest(limit = rowsLimit): HeldBack[] {
    return [...this.#rows.values()].sort((one, other) => other.requests - one.requests).slice(0, limit);
  }
}
