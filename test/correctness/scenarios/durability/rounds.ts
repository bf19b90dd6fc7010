const readRounds = (text: string | undefined): number => {
  if (text === undefined || text === '') return 2;
  const rounds = Number(text);
  if (!Number.isInteger(rounds) || rounds < 1) {
    throw new RangeError(`SYNOD_ROUNDS is "${text}": it must be a whole number from 1`);
  }
  return rounds;
};

/** Number of faults per test: SYNOD_ROUNDS, or 2. */
export const roundCount = readRounds(process.env['SYNOD_ROUNDS']);

/** Set by `make scenarios SUITE=durability`: a million keys, and damage to every byte. `make test-all` uses smaller sizes. */
export const isFullRun = process.env['SYNOD_ROUNDS'] !== undefined && process.env['SYNOD_ROUNDS'] !== '';
