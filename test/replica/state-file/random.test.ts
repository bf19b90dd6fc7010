import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { isExhaustive, seed } from '../../support/run-settings.js';
import { RandomRun } from './random-run.js';

describe('a state file under random commands', () => {
  it('equals the state in memory, and leaks no row', async () => {
    for (let run = 0; run < (isExhaustive ? 300 : 40); run += 1) {
      const random = seededRandom(seed + run);
      await new RandomRun(new SimulatedDisk(random), random).run(15);
    }
  });
});
