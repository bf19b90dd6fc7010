import { variantsOfRun } from '../support/exhaustive.js';
import { isExhaustive, seed } from '../support/run-settings.js';
import { groupScenarios } from './group-scenarios.js';

describe('scenarios with several groups', () => {
  for (const engine of variantsOfRun(['paxos', 'omnipaxos'] as const))
    for (const [name, scenario] of Object.entries(groupScenarios))
      it(`${name} (${engine}, seed ${seed})`, async () => {
        for (let offset = 0; offset < (isExhaustive ? 4 : 1); offset += 1)
          await scenario(engine, seed + offset);
      });
});
