import { expect } from 'chai';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import { defaultElectionTimeoutMs } from '../../../src/bootstrap/defaults.js';
import { PrimaryBackupCluster } from '../../../src/sim/clusters/primary-backup-cluster.js';
import { Simulation } from '../../../src/sim/core/simulation.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { reliable } from '../bare-simulation.js';
import { evenDisks, Writers } from './writers.js';

async function killUnderLoad(
  engine: EngineName,
  seed: number,
  victimOf: (cluster: SimulatedCluster) => number,
): Promise<Writers> {
  const cluster = await SimulatedCluster.start({ engine, seed, ...evenDisks });
  const writers = await Writers.start(cluster, 3);
  cluster.crash(victimOf(cluster), 'kill');
  await cluster.pass(1000);
  await writers.stop();
  return writers;
}

for (const seed of seedsOfRun(1, 2))
  describe(`The pause after a kill (seed ${seed})`, () => {
    it('is at most ten election timeouts for the leader of omnipaxos', async () => {
      const { longestPauseMs } = await killUnderLoad('omnipaxos', seed, ({ proposer }) => proposer);
      expect(longestPauseMs).to.be.at.most(10 * defaultElectionTimeoutMs);
    });

    for (const engine of ['paxos', 'omnipaxos'] as const) {
      it(`delays no call by 2 s, for any replica of ${engine}`, async () => {
        for (const victim of [1, 2, 3]) {
          const { longestCallMs } = await killUnderLoad(engine, seed, () => victim);
          expect(longestCallMs, `replica ${victim}`).to.be.below(2000);
        }
      });
    }

    it('is at most 2 s for a primary', async () => {
      const simulation = new Simulation({
        seed,
        hasTrace: false,
        clockDrift: 0,
        networkConditions: reliable,
      });
      const options = { replicaCount: 3, sessionParameters: defaultSessionParameters, ...evenDisks };
      const cluster = new PrimaryBackupCluster(simulation, options);
      const until = async (condition: () => boolean): Promise<void> => {
        while (!condition()) {
          if (simulation.time.nowMs > 120_000) throw new Error(`still waiting for ${condition.toString()}`);
          await simulation.step();
        }
      };
      const process = simulation.newProcess('clerk');
      const clerk = cluster.clerk(process.name, process, 0);
      const put = (): Promise<void> => {
        let isAnswered = false;
        void clerk.put('key', 'value').then(() => (isAnswered = true));
        return until(() => isAnswered);
      };
      for (const machine of cluster.machines) cluster.boot(machine);
      for (let kill = 0; kill < 4; kill += 1) {
        await put();
        await until(() => cluster.isUp && cluster.toleratesFailure);
        const primary = cluster.leader()!;
        const killedAtMs = simulation.time.nowMs;
        primary.endProcess('kill');
        await put();
        expect(simulation.time.nowMs - killedAtMs).to.be.at.most(2000);
        cluster.boot(primary);
      }
    });
  });
