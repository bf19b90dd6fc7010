import { randomInt } from 'node:crypto';

const seedLimit = 2 ** 31;

function readSeed(text: string | undefined): number {
  if (text === undefined || text === '') return randomInt(seedLimit);
  if (!/^\d+$/.test(text) || Number(text) >= seedLimit) {
    throw new RangeError(`SYNOD_SEED is "${text}"; write a whole number from 0 to ${seedLimit - 1}`);
  }
  return Number(text);
}

/** The seed of this run. The Makefile fixes it, except for `make test-all`, which draws a new one. */
export const seed = readSeed(process.env['SYNOD_SEED']);

/** Whether tests run in full length and in all variants, as in `make test-all` and `make scenarios`. */
export const isExhaustive =
  process.env['SYNOD_EXHAUSTIVE'] === '1' || (process.env['SYNOD_SCENARIO_RESULTS'] ?? '') !== '';

/** The limit for waiting with a real clock. It only guards against a hang, so no busy machine should reach it. */
export const hangLimitMs = 120_000;
