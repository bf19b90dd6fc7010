import { expect } from 'chai';
import { revisionAt } from '../../src/replica/clock-revision.js';
import type { VotingCluster } from '../../src/sim/clusters/voting-cluster.js';
import { keptRequestLimits } from '../../src/state/limits.js';
import { limits, World } from './request-world.js';

const dayMs = 24 * 3_600_000;

/** With these, the simulator checks the table after each event. */
const small = { keptRequestLimits: limits, checksForgottenStarts: true };

async function started(overrides = { keptRequestLimits }, engine: 'omnipaxos' | 'paxos' = 'omnipaxos') {
  const world = new World(engine, overrides);
  await world.groups.start(world.groups.root);
  return world;
}

const troublesOf = ({ groups }: World, cluster: VotingCluster) =>
  groups.replicasOf(cluster).map((replica) => replica.status().trouble);

/** The outcomes of one new call with a correct start at each replica that runs. */
async function newCalls(world: World, cluster = world.groups.root) {
  const outcomes = [];
  for (const machine of cluster.machines.filter((one) => cluster.replicaOn(one) !== undefined))
    outcomes.push(await world.append('k', world.name(`${machine.host}-${world.nowMs}`), cluster, machine));
  return outcomes;
}

/** Loses the cluster after a backup and one more write. */
async function lose(world: World) {
  const { groups } = world;
  const backup = await groups.save(groups.root);
  const lost = world.name('lost');
  expect(await world.append('k', lost)).to.equal('ok');
  groups.kill(groups.root);
  return { lost, restored: groups.beginRestore('new', backup, 'from-clock') };
}

describe('a new call that states a correct start', () => {
  for (const engine of ['omnipaxos', 'paxos'] as const)
    it(`runs while a program writes on a machine whose clock is ahead, with ${engine}`, async () => {
      const world = await started(small, engine);
      const { root, control } = world.groups;
      const wrong = root.machines[0]!;
      const errorMs = (4 / 3) * limits.ageMs;
      wrong.wallClockErrorMs = errorMs;
      const ofWrong = new Set<string>();
      const ofRight = new Set<string>();
      const endMs = world.nowMs + 2 * errorMs;
      while (world.nowMs < endMs) {
        await control.pass(200);
        ofWrong.add(await world.append('k', world.name(`ahead-${world.nowMs}`, errorMs), root, wrong));
        ofRight.add(await world.append('k', world.name(`right-${world.nowMs}`)));
      }
      expect([...ofRight]).to.deep.equal(['ok']);
      expect([...ofWrong]).to.deep.equal(['START_IN_FUTURE']);
      expect(troublesOf(world, root)).to.deep.equal([
        'its clock is 8 s ahead of the majority of the voters. Set the clock',
        '',
        '',
      ]);
    });

  it('is not endangered by a start that only the clock of one replica has reached', async () => {
    const world = await started();
    const { root, control } = world.groups;
    const wrong = root.machines[0]!;
    wrong.wallClockErrorMs = 80_000;
    await control.pass(1000);
    expect(await world.append('k', world.name('ahead', 80_000), root, wrong)).to.equal('START_IN_FUTURE');
    expect(await world.append('k', world.name('tolerated', 9000), root, wrong)).to.equal('ok');
  });

  it('runs at a replica whose clock is behind, also once another replica is down', async () => {
    const world = await started();
    const { root, control } = world.groups;
    root.machines[0]!.wallClockErrorMs = -dayMs;
    await control.pass(1000);
    expect(await newCalls(world)).to.deep.equal(['ok', 'ok', 'ok']);
    expect(troublesOf(world, root)[0]).to.include('86400 s behind');
    root.machines[2]!.endProcess('power');
    await control.pass(5000);
    expect(await newCalls(world)).to.deep.equal(['ok', 'ok']);
  });

  it('runs beside a flood whose starts are ahead, but within the tolerance', async () => {
    const world = await started(small);
    const flood = (index: number) => world.name(`flood-${index}`, (index * 37) % (0.9 * limits.aheadMs));
    const first = flood(0);
    expect(await world.append('k', first)).to.equal('ok');
    const outcomes = new Set<string>();
    for (let round = 0; round < 150; round += 1) {
      const names = Array.from({ length: 3 }, (_, at) => flood(1 + 3 * round + at));
      await world.groups.control.run(Promise.all(names.map((name) => world.send('k', name))));
      if (round % 30 === 0) outcomes.add(await world.append('k', world.name(`right-${round}`)));
      await world.groups.control.pass(5);
    }
    expect([...outcomes]).to.deep.equal(['ok']);
    expect(await world.append('k', first), 'the flood has displaced ids').to.equal('REQUEST_EXPIRED');
  });

  it('runs beside a flood of ids without a start', async () => {
    const world = await started(small);
    let count = 0;
    while ((await world.append('k', `flood-${count}`)) === 'ok' && count < 1000) count += 1;
    expect(await world.append('k', 'flood')).to.equal('QUEUE_FULL');
    expect(await newCalls(world)).to.deep.equal(['ok', 'ok', 'ok']);
  });

  for (const errorMs of [dayMs, -dayMs])
    for (const index of [0, 1, 2])
      it(`runs after a restore with replica ${index + 1} off by ${errorMs} ms, and a lost one does not`, async () => {
        const world = await started();
        const { control } = world.groups;
        const { lost, restored } = await lose(world);
        const wrong = restored.machines[index]!;
        wrong.wallClockErrorMs = errorMs;
        const beginMs = world.nowMs;
        await control.until(() => restored.isUp);
        await control.pass(2 * keptRequestLimits.aheadMs);
        expect(await world.append('k', lost, restored, wrong)).to.equal('REQUEST_EXPIRED');
        expect(await newCalls(world, restored)).to.deep.equal(['ok', 'ok', 'ok']);
        expect(world.groups.latest(restored).versions.revision).to.be.within(
          revisionAt(beginMs),
          revisionAt(world.nowMs),
        );
      });

  it('runs once the clock is set, if the only two members of a restored cluster that run disagree', async () => {
    const world = await started();
    const { control } = world.groups;
    const { restored } = await lose(world);
    const [wrong, right] = restored.machines;
    wrong!.wallClockErrorMs = dayMs;
    await control.until(() => restored.isUp);
    await control.pass(2000);
    world.groups.kill(restored);
    restored.boot(wrong!);
    restored.boot(right!);
    await control.pass(2 * keptRequestLimits.aheadMs);
    expect(await newCalls(world, restored)).to.deep.equal(['REQUEST_EXPIRED', 'REQUEST_EXPIRED']);
    for (const trouble of troublesOf(world, restored))
      expect(trouble).to.match(/clocks of the voters differ by 86400 s.*Set the clocks/);
    wrong!.wallClockErrorMs = 0;
    await control.pass(1000);
    expect(await newCalls(world, restored)).to.deep.equal(['ok', 'ok']);
  });

  it('is refused if all clocks were ahead at a restore, and the status says until when', async () => {
    const world = await started();
    const { control } = world.groups;
    const { restored } = await lose(world);
    for (const machine of restored.machines) machine.wallClockErrorMs = dayMs;
    await control.until(() => restored.isUp);
    await world.append('k', world.name('first'), restored);
    for (const machine of restored.machines) machine.wallClockErrorMs = 0;
    await control.pass(2000);
    expect(await newCalls(world, restored)).to.deep.equal(Array(3).fill('REQUEST_EXPIRED'));
    for (const trouble of troublesOf(world, restored)) expect(trouble).to.include('until 2030-01-02T00:00');
  });
});
