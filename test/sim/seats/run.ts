import type { EngineName } from '../../../src/replica/engine/engine.js';
import { Nemesis } from './nemesis.js';
import { operate } from './operator.js';
import { SeatProcess } from './seat-process.js';
import { World } from './world.js';

const operatorIntervalMs = 4000;
/** Without faults, the cluster is whole after so many looks of the operator. */
const lookLimit = 20;

/** Waits until the cluster is whole and has acknowledged a write, and checks that it has all earlier ones. */
async function recover(world: World, nemesis: Nemesis): Promise<void> {
  const { ledger } = world;
  const before = ledger.acknowledged;
  const isWhole = () =>
    world.defect === '' && ledger.acknowledged > before && ledger.clusterId === world.seats[0]!.clusterId;
  for (let looks = 1; !(await world.until(isWhole, operatorIntervalMs)); looks += 1) {
    operate(world, nemesis.hasDamaged);
    if (looks < lookLimit) continue;
    const complaints = world.inUse.map(
      ({ address, running, replica }) => `${address}: ${running?.complaint} ${replica?.status().trouble}`,
    );
    world.fail('no wait is endless', [world.defect || 'no write succeeds', ...complaints].join('; '));
  }
  await world.checkWrites();
  world.lostClusters.delete(ledger.clusterId!);
  world.leastRoster = world.roster;
  nemesis.onWhole();
}

/**
 * Simulates the life of a cluster with `--auto-join`: its founding, its service, and its restore, each with faults.
 * @returns how often each fault and each remedy has occurred
 * @throws Error with the check that has failed
 */
export async function simulateSeats(engine: EngineName, seed: number, onNote?: (line: string) => void) {
  // `VirtualTime.step` detects the end of all promise callbacks only if it runs in one itself.
  await Promise.resolve();
  const roster = seed % 5 === 0 ? 5 : 3;
  const world = new World({
    engine,
    seed,
    followsRoster: seed % 3 !== 0,
    roster,
    onNote,
    newProcess: (...parts) => new SeatProcess(...parts),
  });
  const nemesis = new Nemesis(world);
  const random = world.simulation.randomFor('plan');
  await nemesis.rage(random.between(2000, 10_000), 'any');
  await recover(world, nemesis);
  for (let restores = random.below(4) === 0 ? 2 : 1; restores > 0; restores -= 1) {
    await nemesis.rage(random.between(5000, 20_000), random.below(4) === 0 ? 'none' : 'any');
    await recover(world, nemesis);
    await nemesis.destroyCluster();
    for (let rounds = 0; rounds < 2; rounds += 1) {
      await nemesis.rage(4000, 'growing');
      operate(world, nemesis.hasDamaged);
    }
    await recover(world, nemesis);
  }
  // The flags of the restore are still set.
  await nemesis.rage(4000, 'any');
  await recover(world, nemesis);
  return world.simulation.counters.toObject();
}
