import { votingEngines } from './fixture.js';
import { itOpensKilled } from './killed-clusters.js';
import { lineages } from './killed-fixture.js';
import { seed } from '../../support/run-settings.js';

/** The hardest case of each release, on one engine. `make compat` runs all cases. */
describe('a cluster that was killed under load', () => {
  for (const [index, lineage] of lineages.entries())
    for (const engine of votingEngines.filter((_, at) => at === (seed + index) % 2))
      itOpensKilled(lineage, engine, 'ahead');
});
