import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { RandomRun } from './random-run.js';

describe('a state file under random commands', () => {
  it('equals the state in memory, and leaks no row', async () => {
    for (const seed of seedsOfRun(40, 40)) {
      const random = seededRandom(seed);
      await new RandomRun(new SimulatedDisk(random), random).run(15);
    }
  });
});
