import { inTurn } from '../../support/in-turn.js';
import { isExhaustive } from '../../support/run-settings.js';
import { votingEngines } from './fixture.js';
import { itOpensKilled } from './killed-clusters.js';
import { lineages } from './killed-fixture.js';

const fixtures = lineages.flatMap((lineage) => votingEngines.map((engine) => ({ lineage, engine })));

describe('a cluster that was killed under load', () => {
  // This is the hardest case. The full form has it for each release, on one engine.
  const hardest = isExhaustive ? inTurn(fixtures, votingEngines.length) : inTurn(fixtures, lineages.length);
  for (const { lineage, engine } of hardest) itOpensKilled(lineage, engine, 'ahead');

  if (!isExhaustive) return;
  for (const { lineage, engine } of inTurn(fixtures))
    for (const dead of [undefined, 'voter', 'behind'] as const) itOpensKilled(lineage, engine, dead);
});
