import { seedsOfRun, variantsOfRun } from '../support/exhaustive.js';
import { seed } from '../support/run-settings.js';
import { groupScenarios } from './group-scenarios.js';

describe('scenarios with several groups', () => {
  for (const engine of variantsOfRun(['paxos', 'omnipaxos'] as const))
    for (const [name, scenario] of Object.entries(groupScenarios))
      it(`${name} (${engine}, seed ${seed})`, async () => {
        for (const next of seedsOfRun(1, 1)) await scenario(engine, next);
      });
});
