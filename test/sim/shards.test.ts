import { expect } from 'chai';
import { shardCounters } from '../../src/sim/coverage.js';
import { simulate } from '../../src/sim/simulate.js';
import { variantsOfRun } from '../support/exhaustive.js';
import { isExhaustive } from '../support/run-settings.js';

describe('a simulation of three groups', () => {
  for (const engine of variantsOfRun(['paxos', 'omnipaxos'] as const))
    it(`moves shards under faults without a violation (${engine})`, async () => {
      const seen: string[] = [];
      for (let seed = 1; seed <= (isExhaustive ? 10 : 1); seed += 1) {
        const { verdict, tally } = await simulate({ engine, seed, groups: 3, hasTrace: false });
        expect(verdict, `seed ${seed}`).to.deep.equal({ kind: 'passed' });
        seen.push(...Object.keys(tally));
      }
      expect(seen).to.include.members(isExhaustive ? shardCounters : ['shard-moved']);
    });
});
