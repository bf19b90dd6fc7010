import { expect } from 'chai';
import { replayCommand } from '../../src/cli/sim/replay.js';
import { shardCounters } from '../../src/sim/coverage.js';
import { simulate } from '../../src/sim/simulate.js';
import { seedsOfRun, variantsOfRun } from '../support/exhaustive.js';
import { isExhaustive, seed as firstSeed } from '../support/run-settings.js';

const seedCount = seedsOfRun(1, 2).length;
/** Faults can prevent every move of a seed, so further seeds follow until all events have occurred. Each of them must pass. */
const seedLimit = seedCount + 100;

describe('a simulation of three groups', () => {
  for (const engine of variantsOfRun(['paxos', 'omnipaxos'] as const))
    it(`moves shards under faults without a violation (${engine})`, async () => {
      let missing = isExhaustive ? shardCounters : ['shard-moved'];
      for (let run = 0; run < (missing.length === 0 ? seedCount : seedLimit); run += 1) {
        const options = { engine, seed: firstSeed + run, groups: 3, hasTrace: false };
        const { verdict, tally } = await simulate(options);
        expect(verdict, replayCommand(options)).to.deep.equal({ kind: 'passed' });
        missing = missing.filter((name) => (tally[name] ?? 0) === 0);
      }
      expect(missing, `events missing from ${seedLimit} seeds`).to.deep.equal([]);
    }).timeout(60_000 * seedLimit);
});
