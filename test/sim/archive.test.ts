import { expect } from 'chai';
import { replayCommand } from '../../src/cli/sim/replay.js';
import { simulateTwice } from '../../src/sim/determinism.js';
import { simulate } from '../../src/sim/simulate.js';
import { seed } from '../support/run-settings.js';

describe('a simulated archive', () => {
  const runs = [
    ['one group', simulateTwice, { engine: 'paxos', seed, archive: true }],
    ['three groups', simulate, { engine: 'omnipaxos', seed, archive: true, groups: 3 }],
    [
      'a replica that is absent from its backup on',
      simulate,
      { engine: 'paxos', seed: 208_989_758, archive: true },
    ],
  ] as const;
  for (const [name, run, options] of runs)
    it(`of ${name} restores what the model has`, async () => {
      const { verdict, tally } = await run(options);
      expect(verdict, replayCommand(options)).to.deep.equal({ kind: 'passed' });
      expect(tally['archive: restores compared']).to.be.above(0);
    }).timeout(60_000);
});
