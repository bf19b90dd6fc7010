import { expect } from 'chai';
import { seededRandom } from '../../src/runtime/random.js';
import { deviationOf, growTenfold, keyAt, LightGroups } from './light-groups.js';

async function threeGroups(bytesPerKey: number) {
  const cluster = new LightGroups(bytesPerKey);
  await cluster.change({ $case: 'allow', value: { prefix: '', depth: 0 } });
  await cluster.add(2);
  cluster.fill(900);
  return cluster;
}

/** One second of 3,000 requests. */
function request(cluster: LightGroups, draw: () => number) {
  for (let count = 0; count < 150; count += 1) {
    const key = keyAt(draw());
    cluster.ownerOf(key).meter.add({ requests: 20, keys: [key] });
  }
}

describe('the balancer', () => {
  it('spreads 4 groups over 40 with little more than the least data moved, and then rests', async () => {
    const { deviation, movedOfLeast } = await growTenfold(4, 100);
    expect(deviation).to.be.at.most(0.1);
    expect(movedOfLeast).to.be.within(0.9, 1.1);
  });

  it('spreads a skewed load within 10 % of the mean, and then rests', async () => {
    const cluster = await threeGroups(1);
    const random = seededRandom(1);
    const draw = (): number => Math.floor(900 * random.between(0, 1) ** 2);
    await cluster.untilCalm(60, () => request(cluster, draw));
    const owners = Array.from({ length: 20_000 }, () => cluster.ownerOf(keyAt(draw())));
    const loads = cluster.groups.map((group) => owners.filter((owner) => owner === group).length);
    expect(deviationOf(loads)).to.be.at.most(0.1);
  });

  it('ignores small loads and bursts', async () => {
    const [cluster, random] = [await threeGroups(1000), seededRandom(1)];
    const { version } = cluster.map;
    let second = 0;
    await cluster.untilCalm(
      90,
      () => (second += 1) > 30 && second < 40 && request(cluster, () => random.below(900)),
    );
    expect(cluster.map.version).to.equal(version);
  });

  it('only plans while it is off, keeps pins, and gives a silent group nothing', async () => {
    const cluster = await threeGroups(100_000);
    await cluster.change({ $case: 'manual', value: true });
    await cluster.change({ $case: 'pin', value: { start: keyAt(300), end: keyAt(900), group: 1 } });
    await cluster.untilCalm(40);
    expect(cluster.keyCounts).to.deep.equal([900, 0, 0]);
    expect(cluster.planner.plan(true).splits).to.have.length(1);
    cluster.down.add(3);
    await cluster.pass(5);
    await cluster.change({ $case: 'manual', value: false });
    await cluster.untilCalm(40);
    expect([cluster.keyCounts, cluster.map.moves]).to.deep.equal([[600, 300, 0], []]);
  });

  it('drains by bytes', async () => {
    const cluster = await threeGroups(100_000);
    await cluster.untilCalm(40);
    expect(deviationOf(cluster.keyCounts)).to.be.at.most(0.1);
    await cluster.change({ $case: 'leave', value: { numbers: [3] } });
    await cluster.untilCalm(40);
    expect(cluster.keyCounts[2]).to.equal(0);
    expect(deviationOf(cluster.keyCounts.slice(0, 2))).to.be.at.most(0.1);
  });

  it('relieves the group of a hot key, names it, and later removes only its own borders', async () => {
    const [cluster, random] = [await threeGroups(1), seededRandom(1)];
    await cluster.change({ $case: 'split', value: { keys: ['v', 'w', 'x', 'y', 'z'] } });
    await cluster.untilCalm(60, () => request(cluster, () => (random.below(2) ? 444 : random.below(900))));
    const { number } = cluster.ownerOf(keyAt(444)).local;
    expect(cluster.planner.hot.map(({ group }) => group)).to.deep.equal([number]);
    expect(cluster.keyCounts[number - 1]).to.be.below(90);
    expect(deviationOf(cluster.keyCounts.toSpliced(number - 1, 1))).to.be.at.most(0.15);
    await cluster.change({ $case: 'pin', value: { start: '', end: 'v', group: 1 } });
    await cluster.untilCalm(60);
    expect(cluster.map.shards).to.have.length.above(6);
    await cluster.change({ $case: 'unpin', value: { start: '', end: 'v', group: 0 } });
    await cluster.untilCalm(60);
    expect(cluster.map.shards.map(({ start }) => start)).to.deep.equal(['', 'v', 'w', 'x', 'y', 'z']);
  });
});
