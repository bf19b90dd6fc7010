import { seededRandom } from '../../src/runtime/random.js';
import { deriveSeed } from '../../src/sim/core/simulation.js';
import { SimulatedDisk, type Survival } from '../../src/sim/disk/disk.js';

const survivals: readonly Survival[] = ['nothing', 'everything', 'random', 'random', 'random', 'random'];
const pointLimit = 1_000;

export interface CrashPoints {
  /** Creates the initial files, all of them synced. */
  readonly prepare: (disk: SimulatedDisk) => Promise<void>;
  /** Runs until the power cut. */
  readonly act: (disk: SimulatedDisk) => Promise<void>;
  /** Verifies the disk after the power cut. `ended` is set if `act` had returned. */
  readonly check: (disk: SimulatedDisk, ended: boolean) => Promise<void>;
}

/**
 * Cuts the power before every disk operation of `act` and after the last. Each time, nothing, everything and several
 * random subsets of the unsynced data survive. Returns the number of points. Errors of `check` are wrapped with the
 * point and seed.
 */
export async function atEveryCrash({ prepare, act, check }: CrashPoints): Promise<number> {
  for (let point = 0; point < pointLimit; point += 1) {
    let endedAll = true;
    for (const [seed, survival] of survivals.entries()) {
      // The first draws of consecutive seeds are nearly equal, and would choose the same subset.
      const disk = new SimulatedDisk(seededRandom(deriveSeed(point, `choice ${seed}`)));
      await prepare(disk);
      const { after, ended } = await cutBefore(disk.clone(), point, survival, act);
      endedAll &&= ended;
      try {
        await check(after, ended);
      } catch (error) {
        throw new Error(`after a power cut before operation ${point} (${survival}, choice ${seed})`, {
          cause: error,
        });
      }
    }
    if (endedAll) return point + 1;
  }
  throw new Error(`there are more than ${pointLimit} operations`);
}

async function cutBefore(
  disk: SimulatedDisk,
  point: number,
  survival: Survival,
  act: (disk: SimulatedDisk) => Promise<void>,
): Promise<{ after: SimulatedDisk; ended: boolean }> {
  let operations = 0;
  let after: SimulatedDisk | undefined;
  disk.beforeOperation = () => {
    if (operations === point) after = disk.crash(survival);
    operations += 1;
  };
  try {
    await act(disk);
  } catch (error) {
    if (after === undefined) throw error;
  }
  return after === undefined ? { after: disk.crash(survival), ended: true } : { after, ended: false };
}
