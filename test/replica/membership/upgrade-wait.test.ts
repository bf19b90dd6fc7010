import { expect } from 'chai';
import { UpgradeRecord } from '../../../src/replica/membership/upgrade-record.js';
import { Upgrade, defaultUpgradeWaitMs } from '../../../src/replica/membership/state-version.js';
import { incarnation, replicaId } from '../../../src/replicated-log/ids.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { latestRelease, type Installation } from '../../../src/sim/clusters/software.js';
import { FakeClock } from '../../support/fake-clock.js';
import { rejection } from '../../support/rejection.js';
import { SimulatedCluster, type SimulatedClusterOptions } from '../../support/simulated-cluster.js';

const latest = latestRelease.maximumStateVersion;
const earlier = latest - 1;
const previousRelease = { ...latestRelease, maximumStateVersion: earlier };
const holding = { ...latestRelease, holdStateVersion: true };
/** Stands for the day. A cluster has too many events for a whole one. */
const waitMs = 20_000;

class World {
  private constructor(readonly simulated: SimulatedCluster) {}

  static async start(options: Partial<SimulatedClusterOptions> = {}): Promise<World> {
    const settings = { earlierStateVersion: earlier, upgradeWaitMs: waitMs, electionTimeoutMs: 500 };
    return new World(await SimulatedCluster.start({ engine: 'omnipaxos', ...settings, ...options }));
  }

  get versions(): number[] {
    const { cluster, machines } = this.simulated;
    return machines.flatMap((machine) => cluster.replicaOn(machine)?.status().stateVersion ?? []);
  }

  get risesInMs(): number | undefined {
    return this.simulated.replica(1).status().stateVersionRisesInMs;
  }

  async restart(ids: number[], installation: Installation = latestRelease): Promise<void> {
    const { simulated } = this;
    for (const id of ids) {
      simulated.crash(id);
      simulated.cluster.software.install(simulated.machine(id), installation);
      simulated.boot(id);
      await simulated.until(() => simulated.cluster.isUp);
    }
  }

  async expectNoRaiseFor(ms: number): Promise<void> {
    await this.simulated.pass(ms);
    expect(new Set(this.versions)).to.deep.equal(new Set([earlier]));
  }

  expectRaiseWithin(ms: number): Promise<void> {
    return this.simulated.until(() => this.versions.every((version) => version === latest), ms);
  }

  finish(id: number, isDryRun = false) {
    return this.simulated.run(this.simulated.replica(id).upgrade.finish(isDryRun, new Cancellation()));
  }
}

describe('the wait of an upgrade', () => {
  it('lasts a day, in which a jump of the clock counts as one round', async () => {
    const clock = new FakeClock();
    const me = replicaId(1);
    let current = earlier;
    const upgrade = new Upgrade({
      current: () => current,
      maximum: latest,
      waitMs: defaultUpgradeWaitMs,
      holds: false,
      isNew: true,
      isImporting: () => false,
      record: undefined,
      registry: { me, peers: [], activeReplicas: () => [me] },
      helloProtocol: {
        lastHello: () => undefined,
        contactLimitMs: 120_000,
        nextRound: () => clock.sleep(60_000),
      },
      log: { propose: () => Promise.resolve((current = latest)) },
      clock,
      logger: silentLogger,
      closing: new Cancellation(),
    });
    void upgrade.run();
    const running = clock.now.bind(clock);
    clock.now = () => running() + 365 * 24 * 3_600_000;
    await clock.runUntil(() => current === latest, 25 * 3_600_000);
    expect(running() / 60_000).to.be.closeTo(24 * 60, 1);
  });

  for (const engine of ['omnipaxos', 'paxos'] as const)
    it(`of ${engine} begins when the last member is upgraded`, async () => {
      const world = await World.start({ engine });
      await world.restart([1, 2]);
      await world.expectNoRaiseFor(waitMs + 2000);
      expect(world.risesInMs).to.equal(undefined);
      await world.restart([3]);
      await world.expectNoRaiseFor(waitMs - 3000);
      expect(world.risesInMs).to.be.within(1, 5000);
      await world.expectRaiseWithin(6000);
      await world.simulated.pass(1000);
      expect(world.risesInMs).to.equal(undefined);
      expect(await world.simulated.run(world.simulated.machine(1).disk.list())).not.to.include('upgrade');
    });

  it('adds up the runs of a single replica, but not the time in which it is stopped', async () => {
    const world = await World.start({ replicaCount: 1 });
    for (let run = 0; run < 3; run += 1) {
      await world.restart([1]);
      await world.expectNoRaiseFor(waitMs / 4);
      world.simulated.crash(1);
      await world.simulated.pass(10 * waitMs);
    }
    await world.restart([1]);
    await world.expectNoRaiseFor(waitMs / 8);
    await world.expectRaiseWithin(waitMs / 2);
  });

  for (const [replicaCount, ids] of [
    [1, [1]],
    [3, [1, 2, 3]],
  ] as const)
    it(`begins anew after the rollback of one replica of ${replicaCount}`, async () => {
      const world = await World.start({ replicaCount });
      await world.restart([...ids]);
      await world.expectNoRaiseFor(waitMs / 2);
      await world.restart([1], previousRelease);
      await world.restart([1]);
      await world.expectNoRaiseFor(waitMs - 2000);
      await world.expectRaiseWithin(6000);
    });

  it('is recovered after any number of failed starts, but not after a start that ignores it', async () => {
    const { simulated } = await World.start({ replicaCount: 1 });
    const { disk } = simulated.machine(1);
    const open = (bootCounter: number, directoryId = 'own') =>
      simulated.run(UpgradeRecord.open(disk, ['upgrade'], { directoryId, bootCounter }));
    const wait = { stateVersion: latest, waitedMs: 5 };
    await simulated.run((await open(1)).save(wait));
    for (const bootCounter of [2, 3]) expect((await open(bootCounter)).recovered).to.include(wait);
    expect((await open(5)).recovered).to.equal(undefined);
    expect((await open(4, 'other')).recovered).to.equal(undefined);
  });

  it('begins anew if its record is damaged', async () => {
    const world = await World.start({ replicaCount: 1 });
    await world.restart([1]);
    await world.expectNoRaiseFor(waitMs / 2);
    world.simulated.crash(1);
    for (const bit of [1, 2]) world.simulated.machine(1).disk.flipBit('upgrade', 5, bit);
    await world.restart([1]);
    await world.expectNoRaiseFor(waitMs - 2000);
    await world.expectRaiseWithin(6000);
  });

  it('does not end while a member is down, which may be rolled back', async () => {
    const world = await World.start();
    // Replica 3 finishes its count, and only the hold of replica 1 delays the raise.
    await world.restart([1], holding);
    await world.restart([2, 3]);
    await world.expectNoRaiseFor(waitMs + 2000);
    expect(world.risesInMs).to.equal(undefined);
    world.simulated.crash(3);
    world.simulated.crash(1);
    world.simulated.cluster.upgrade(world.simulated.machine(1));
    world.simulated.boot(1);
    await world.expectNoRaiseFor(5000);
    await world.restart([3]);
    await world.expectRaiseWithin(4000);
  });

  it('is not prolonged by a member that replaces another', async () => {
    const world = await World.start();
    const { simulated } = world;
    await world.restart([1, 2, 3]);
    await world.expectNoRaiseFor(waitMs / 2);
    simulated.cluster.rejoin(simulated.machine(3));
    await simulated.until(() => simulated.cluster.replicaOn(simulated.machine(3))?.serving === true);
    const change = { add: [], remove: [replicaId(3)] };
    await simulated.run(simulated.replica(1).memberOperations.change(change, new Cancellation()));
    await world.expectRaiseWithin(waitMs / 2 + 2000);
  });
});

describe('finishing an upgrade', () => {
  /** The simulator's check of early raises does not know of these calls. */
  const start = () => World.start({ upgradeWaitMs: 0 });

  it('raises the version of members that hold it, after a dry run that does not, and can be repeated', async () => {
    const world = await start();
    await world.restart([1, 2, 3], holding);
    await world.finish(2, true);
    await world.expectNoRaiseFor(2000);
    expect(await world.finish(2)).to.deep.equal({ before: earlier, after: latest });
    expect(world.versions).to.deep.equal([latest, latest, latest]);
    world.simulated.crash(3);
    expect(await world.finish(1)).to.deep.equal({ before: latest, after: latest });
  });

  it('is refused while a member runs an earlier release, has just stopped, or has never run', async () => {
    const world = await start();
    const { simulated } = world;
    const refusal = async (id: number) => (await rejection(world.finish(id), CallError)).message;
    await world.restart([1, 2], holding);
    for (const id of [1, 3])
      expect(await refusal(id)).to.include('an earlier release still runs on replica 3');

    await world.restart([3], holding);
    await simulated.pass(1000);
    simulated.crash(3);
    expect(await refusal(1)).to.include('no response from replica 3');

    await world.restart([3], holding);
    const { memberOperations } = simulated.replica(1);
    await simulated.run(memberOperations.join(incarnation('a'.repeat(32)), 'replica-1', new Cancellation()));
    expect(await refusal(1)).to.include('no response from replica 4');
    await world.expectNoRaiseFor(2000);
  });
});
