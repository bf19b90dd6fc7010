import { expect } from 'chai';
import { keyAt, LightGroups } from './light-groups.js';

/** What a key counts towards a quota. */
const keyBytes = 206;

/** The balancer is off, and group 1 has all keys. Quotas are given in keys. */
async function groupsWith(keyCount: number, ...quotas: number[]) {
  const cluster = new LightGroups(keyAt(0).length);
  await cluster.change({ $case: 'allow', value: { prefix: '', depth: 0 } });
  await cluster.change({ $case: 'manual', value: true });
  await cluster.add(quotas.length - 1);
  cluster.fill(keyCount);
  for (const [index, quota] of quotas.entries()) cluster.setQuota(index + 1, quota * keyBytes);
  await cluster.pass(15);
  return Object.assign(cluster, {
    async move(from: number, to: number, group: number) {
      await cluster.change({ $case: 'pin', value: { start: keyAt(from), end: keyAt(to), group } });
      await cluster.untilCalm(15);
    },
    problems: () => cluster.map.shards.flatMap(({ problem }) => problem || []),
  });
}

describe('a move', () => {
  it('copies nothing if its keys would use up the margin of the target', async () => {
    const cluster = await groupsWith(4000, 10_000, 3100);
    await cluster.move(0, 3000, 2);
    expect(cluster.problems().join()).to.include('exceed the quota of group 2');
    expect([cluster.keyCounts, cluster.movedKeys]).to.deep.equal([[4000, 0], 0]);
    await cluster.move(0, 2700, 2);
    expect(cluster.keyCounts).to.deep.equal([1300, 2700]);
  });

  it('is given up if a concurrent one takes the room', async () => {
    const cluster = await groupsWith(9600, 0, 10_000, 0);
    await cluster.move(0, 4800, 3);
    const pin = (from: number, to: number) =>
      cluster.change({ $case: 'pin', value: { start: keyAt(from), end: keyAt(to), group: 2 } });
    cluster.down.add(2);
    await pin(0, 4800);
    await pin(4800, 9600);
    cluster.down.delete(2);
    await cluster.untilCalm(15);
    expect(cluster.problems()).to.not.deep.equal([]);
    expect(cluster.keyCounts[1]).to.be.at.most(4800);
  });
});

describe('the balancer', () => {
  it('relieves a full group at once, and divides the keys in proportion to the quotas', async () => {
    const cluster = await groupsWith(950, 1000, 200, 800);
    await cluster.change({ $case: 'manual', value: false });
    await cluster.pass(18);
    expect(cluster.keyCounts[0]).to.be.below(900);
    await cluster.untilCalm(40);
    for (const [index, share] of [0.5, 0.1, 0.4].entries())
      expect(cluster.keyCounts[index]! / (950 * share)).to.be.within(0.85, 1.15);
    expect(cluster.problems()).to.deep.equal([]);
  });

  it('finds that a drain cannot fit, or needs smaller shards', async () => {
    const cluster = await groupsWith(1000, 1200, 600, 600);
    expect(cluster.planner.drainProblem([1])).to.match(/no group has room.*synod shard split "000\d+"/);
    expect(cluster.planner.drainProblem([1, 2])).to.match(/need 202 KiB.*room for 109 KiB/);
    await cluster.change({ $case: 'split', value: { keys: [keyAt(500)] } });
    await cluster.untilCalm(15);
    expect(cluster.planner.drainProblem([1])).to.equal(undefined);
  });

  it('completes a drain that was given up when there is room, but no move that an operator has cancelled', async () => {
    const cluster = await groupsWith(600, 500, 5000);
    await cluster.move(0, 600, 2);
    cluster.setQuota(1, 100 * keyBytes);
    await cluster.change({ $case: 'leave', value: { numbers: [2] } });
    await cluster.change({ $case: 'manual', value: false });
    await cluster.untilCalm(100);
    expect([cluster.problems().length, cluster.keyCounts[0]]).to.deep.equal([1, 0]);
    cluster.setQuota(1, 1000 * keyBytes);
    await cluster.untilCalm(100);
    expect([cluster.problems(), cluster.keyCounts]).to.deep.equal([[], [600, 0]]);

    await cluster.add(1);
    cluster.down.add(3);
    const span = { start: keyAt(0), end: keyAt(600), group: 3 };
    await cluster.change({ $case: 'pin', value: span });
    await cluster.change({ $case: 'cancel', value: span });
    cluster.down.delete(3);
    await cluster.untilCalm(200);
    expect(new Set(cluster.problems())).to.deep.equal(new Set(['cancelled by an operator']));
  });
});
