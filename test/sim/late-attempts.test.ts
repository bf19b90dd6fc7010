import { expect } from 'chai';
import { undatedLoss } from '../../src/state/sessions/forgotten-starts.js';
import { limits, World } from './request-world.js';

describe('a late attempt', () => {
  for (const engine of ['omnipaxos', 'paxos'] as const)
    it(`with an id alone is recognized for the whole age, also after a restart, with ${engine}`, async () => {
      const world = new World(engine);
      const { groups } = world;
      await groups.start(groups.root);
      let count = 0;
      while ((await world.append('k', `id-${count}`)) === 'ok') count += 1;
      expect(await world.append('k', 'refused')).to.equal('QUEUE_FULL');
      await groups.control.pass(0.6 * limits.ageMs);
      groups.kill(groups.root);
      await groups.start(groups.root);
      await groups.control.pass(0.6 * limits.ageMs);
      expect([await world.append('k', 'id-0'), await world.append('k', 'refused')]).to.deep.equal([
        'ok',
        'QUEUE_FULL',
      ]);
      expect(await world.valueOf('k')).to.have.length(count);

      await groups.control.pass(0.6 * limits.ageMs);
      await world.append('k', 'id-0');
      await groups.control.pass(200);
      expect(await world.append('k', 'refused')).to.equal('ok');
    });

  it('with an id alone is recognized behind a flood of calls with a start', async () => {
    const world = new World();
    await world.groups.start(world.groups.root);
    await world.append('k', 'alone');
    let count = 0;
    while (count < 100 && (await world.appendPatiently('other', world.name(`flood-${count}`))) === 'ok')
      count += 1;
    expect(count, 'the table is full').to.be.below(100);
    expect(await world.append('k', 'alone')).to.equal('ok');
    expect(await world.valueOf('k')).to.equal('x');
  });

  it('does not run at the group to which its key has moved, whether its id was forgotten or not', async () => {
    const world = new World();
    await world.groups.start(world.groups.root);
    const [forgotten, beforeShards] = [world.name('forgotten'), 'before shards'];
    await world.append('t/a/k', forgotten);
    await world.fill('other', 60);
    await world.append('t/a/k', beforeShards);
    await world.join();
    const known = world.name('known');
    await world.append('t/a/k', known);
    await world.moveTo(2);
    const outcomes = [];
    for (const name of [forgotten, beforeShards, known, world.name('new')])
      outcomes.push(await world.append('t/a/k', name));
    expect(outcomes).to.deep.equal(['REQUEST_EXPIRED', 'ok', 'ok', 'ok']);
    expect(await world.valueOf('t/a/k')).to.equal('xxxx');

    await world.fill('t/a/other', 1);
    const atTwo = world.name('at two');
    await world.append('t/a/k', atTwo);
    await world.moveTo(1);
    expect(await world.append('t/a/k', atTwo)).to.equal('ok');
    expect(await world.valueOf('t/a/k')).to.equal('xxxxx');
  });

  it('does not run after a move to a group that has had no such call since its upgrade', async () => {
    const world = new World('omnipaxos', { replicaCount: 1 });
    const { groups } = world;
    await groups.start(groups.root);
    // The raise to state version 18 leaves this in every group with shards.
    for (const cluster of [groups.root, await world.join()]) {
      const { state } = groups.latest(cluster).group.options;
      state.requests.kept.addForgotten([undatedLoss]);
      state.changed.emit();
    }
    await groups.control.pass(2 * limits.aheadMs);
    const forgotten = world.name('forgotten');
    expect(await world.append('t/a/k', forgotten)).to.equal('ok');
    await world.fill('other', 60);
    await world.moveTo(2);
    expect(await world.append('t/a/k', forgotten)).to.equal('REQUEST_EXPIRED');
    expect(await world.append('t/a/k', world.name('new'))).to.equal('ok');
    expect(await world.valueOf('t/a/k')).to.equal('xx');
  });

  it('does not run in a restored cluster, which soon takes new calls', async () => {
    const world = new World();
    const { groups } = world;
    await groups.start(groups.root);
    const saved = world.name('saved');
    await world.append('k', saved);
    const backup = await groups.save(groups.root);
    const lost = world.name('lost');
    await world.append('k', lost);
    groups.kill(groups.root);
    const restored = await groups.restore('new', backup);
    await groups.control.pass(2 * limits.aheadMs);
    const outcomes = [];
    for (const name of [world.name('new'), saved, lost])
      outcomes.push(await world.append('k', name, restored));
    expect(outcomes).to.deep.equal(['ok', 'ok', 'REQUEST_EXPIRED']);
    expect(await world.valueOf('k', restored)).to.equal('xx');
  });
});
