import { expect } from 'chai';
import { SeatKeeper } from '../../../src/replica/membership/seat-keeper.js';
import type { SeatReport } from '../../../src/replica/membership/seats.js';
import { latestEpoch } from '../../../src/replicated-log/membership.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { KubernetesError } from '../../../src/server/kubernetes.js';
import { suggestsUninstall } from '../../../src/server/seats/roster.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';

/** A keeper for each simulated replica. Their calls to each other and to Kubernetes take random times. */
class Keepers {
  /** The number of seats in use, or the failure of its reading. */
  roster: number | Error;
  readonly #keepers = new Map<number, SeatKeeper>();
  readonly #closing = new AbortController();

  constructor(
    private readonly simulated: SimulatedCluster,
    seed = 1,
  ) {
    const { ids, clock } = simulated;
    const random = seededRandom(seed);
    const delay = () => clock.sleep(random.below(50));
    const addresses = simulated.replica(1).registry.members.map(({ address }) => address);
    this.roster = ids.length;
    const readRoster = async () => {
      const { roster } = this;
      await delay();
      if (roster instanceof Error) throw roster;
      const isEnding = () => Promise.resolve(false);
      return { seats: addresses.slice(0, roster), vacated: addresses.slice(roster), isEnding };
    };
    for (const id of ids) {
      const survey = async () => {
        const reports = new Map<string, SeatReport>();
        for (const [other, keeper] of this.#keepers) {
          await delay();
          if (other !== id) reports.set(keeper.address, keeper.report());
        }
        await delay();
        return reports;
      };
      const replica = simulated.replica(id);
      this.#keepers.set(
        id,
        new SeatKeeper({
          address: addresses[id - 1]!,
          replica,
          readRoster,
          suggestsUninstall,
          survey,
          clock,
          logger: silentLogger,
        }),
      );
    }
  }

  run(...ids: number[]): void {
    for (const id of ids) void this.#keepers.get(id)!.run(this.#closing.signal);
  }

  crash(id: number): void {
    this.simulated.crash(id);
    this.#keepers.delete(id);
  }

  /** Asks the replicas at the same time, and returns those that may stop. */
  async released(...ids: number[]): Promise<number[]> {
    const obstacles = await this.simulated.run(
      Promise.all(ids.map((id) => this.#keepers.get(id)!.prepareStop())),
    );
    return ids.filter((_, index) => obstacles[index] === '');
  }
}

for (const engine of ['omnipaxos', 'paxos'] as const)
  describe(`the keepers of the seats with ${engine}`, () => {
    it('never release more than a minority, however their surveys overlap', async () => {
      const simulated = await SimulatedCluster.start({ engine, replicaCount: 3 });
      const counts = new Set<number>();
      for (let seed = 1; seed <= 40; seed += 1)
        counts.add((await new Keepers(simulated, seed).released(1, 2, 3)).length);
      expect(Math.max(...counts)).to.equal(1);
    });

    it('hold a replica while another is down, also if Kubernetes refuses it, until all stop', async () => {
      const keepers = new Keepers(await SimulatedCluster.start({ engine }));
      keepers.crash(1);
      expect(await keepers.released(3)).to.deep.equal([]);
      keepers.roster = new KubernetesError(401, 'expired');
      expect(await keepers.released(3)).to.deep.equal([]);
      keepers.roster = new Error('unreachable');
      expect(await keepers.released(2, 3)).to.deep.equal([]);
      keepers.roster = new KubernetesError(404, 'uninstalled');
      expect(await keepers.released(2, 3)).to.deep.equal([2, 3]);
    });

    it('release a replica when the majority has been lost for a while', async () => {
      const simulated = await SimulatedCluster.start({ engine });
      const keepers = new Keepers(simulated);
      for (const id of [1, 2]) keepers.crash(id);
      await simulated.pass(5000);
      expect(await keepers.released(3)).to.deep.equal([]);
      await simulated.pass(26_000);
      expect(await keepers.released(3)).to.deep.equal([3]);
    });

    it('release a replica when none has served for a while, although they are in contact', async () => {
      const simulated = await SimulatedCluster.start({ engine });
      const keepers = new Keepers(simulated);
      for (const id of simulated.ids)
        Object.defineProperties(simulated.replica(id), {
          serving: { value: false },
          admitsSeats: { value: false },
        });
      expect(await keepers.released(3)).to.deep.equal([]);
      await simulated.pass(31_000);
      expect(await keepers.released(3)).to.deep.equal([3]);
    });

    it('hold a replica that the majority needs only after a shrink', async () => {
      const keepers = new Keepers(await SimulatedCluster.start({ engine, replicaCount: 5 }));
      keepers.crash(1);
      keepers.roster = 3;
      expect(await keepers.released(3)).to.deep.equal([]);
      keepers.roster = 5;
      expect(await keepers.released(3)).to.deep.equal([3]);
    });

    it('shrink only with a roster, and only when the voters that stay respond', async () => {
      const simulated = await SimulatedCluster.start({ engine, replicaCount: 5 });
      const keepers = new Keepers(simulated);
      const voters = () => latestEpoch(simulated.replica(1).membership).voters;
      keepers.roster = new KubernetesError(404, 'uninstalled');
      keepers.run(1, 3);
      keepers.crash(2);
      await simulated.pass(4000);
      keepers.roster = 3;
      await simulated.pass(7000);
      expect(voters()).to.have.length(5);
      expect(await keepers.released(5)).to.deep.equal([]);
      simulated.boot(2);
      await simulated.until(() => voters().length === 3);
      expect(voters()).to.deep.equal([1, 2, 3]);
    });
  });
