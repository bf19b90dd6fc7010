import { expect } from 'chai';
import { seedsOfRun } from '../../support/exhaustive.js';
import { seed as firstSeed } from '../../support/run-settings.js';
import { simulateSeats } from './run.js';
import { steps } from './world.js';

const required = [
  ...steps.map((step) => `crashes at ${step}`),
  'crashes',
  'crashes of a seat that leaves',
  'pauses',
  'partitions',
  'lossy networks',
  'outages of the API server',
  'lost directories',
  'losses of a founder',
  'losses of all directories',
  'losses of all directories but one',
  'losses of all archives',
  'archives that arrive during a survey',
  'rosters that grow',
  'rosters that shrink',
  'directories set aside',
  'restores by the first seat',
  'restores by a later seat',
  'operator: asks for a restore',
  'operator: gives up a cluster without a majority',
];

/** The rarest of these occurs in about every sixth seed. */
const seedLimit = 150;

const engineOf = (seed: number) => (seed % 2 === 0 ? 'omnipaxos' : 'paxos');

describe('simulated seats', () => {
  it('keep one cluster and its writes, and end every wait, under each kind of fault', async () => {
    const onNote = process.env['SYNOD_SEAT_LOG'] ? console.log : undefined;
    const leastSeeds = seedsOfRun(6, 12).length;
    const missing = new Set(required);
    for (let count = 0; count < leastSeeds || (missing.size > 0 && count < seedLimit); count += 1) {
      const seed = firstSeed + count;
      const counts = await simulateSeats(engineOf(seed), seed, onNote).catch((cause: unknown) => {
        throw new Error(`SYNOD_SEED=${seed} fails: ${String(cause)}`, { cause });
      });
      for (const name of Object.keys(counts)) missing.delete(name);
    }
    expect([...missing]).to.deep.equal([]);
  });

  it('repeat a seed exactly', async () => {
    const logs: string[][] = [[], []];
    for (const log of logs) await simulateSeats(engineOf(firstSeed), firstSeed, (line) => log.push(line));
    expect(logs[0]).to.deep.equal(logs[1]).and.not.to.be.empty;
  });
});
