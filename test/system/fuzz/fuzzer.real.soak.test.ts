import { expect } from 'chai';
import { seed } from '../../support/run-settings.js';
import { killCommands } from '../processes/command.js';
import { fuzzCluster } from './fuzzer.js';

describe(`a cluster that receives random messages (seed ${seed})`, () => {
  afterEach(killCommands);

  for (const engine of ['paxos', 'omnipaxos', 'primary-backup'] as const) {
    it(`serves on with ${engine}`, async () => {
      let refused = 0;
      await fuzzCluster({
        engine,
        seed,
        count: 1500,
        onProgress: (progress) => (refused = progress.refused),
      });
      expect(refused).to.be.above(0);
    });
  }
});
