import { votingEngines } from '../fixture.js';
import { itOpensKilled } from '../killed-clusters.js';
import { lineages, roles } from '../killed-fixture.js';

describe('a cluster that was killed under load', () => {
  for (const lineage of lineages)
    for (const engine of votingEngines)
      for (const dead of [undefined, ...roles]) itOpensKilled(lineage, engine, dead);
});
