import { expect } from 'chai';
import type { Message } from '../../src/engines/omnipaxos/messages.js';
import { seedsOfRun } from '../support/exhaustive.js';
import { seed } from '../support/run-settings.js';
import type { SimulatedCluster } from '../support/simulated-cluster.js';
import { distantCluster } from './timing/distant-cluster.js';

/** Loses such messages until the returned function is called. */
function lose({ simulation: { network } }: SimulatedCluster, isLost: (message: Message) => boolean) {
  const draw = network.drawStreamDelivery.bind(network);
  network.drawStreamDelivery = (link, frame) => {
    const exchange = frame as { body?: Message[] };
    if (exchange.body) exchange.body = exchange.body.filter((message) => !isLost(message));
    return draw(link, frame);
  };
  return () => void (network.drawStreamDelivery = draw);
}

const isVote = ({ kind }: Message) => kind === 'accepted' || kind === 'promise';

describe(`a follower that has the vote of its leader (seed ${seed})`, () => {
  for (const restarts of [false, true]) {
    it(`responds to a write that all later reads see${restarts ? ', although it forgets the decision' : ''}`, async () => {
      const { cluster, leader, follower, other, put, get } = await distantCluster(10);
      const heal = lose(cluster, isVote);
      await cluster.run(put(follower, 'new'), 100);
      if (restarts) {
        cluster.crash(follower);
        cluster.boot(follower);
      }
      // If the leader notices the crash late, the follower reaches only the third replica, and takes over as the end of a chain.
      const readAtSuccessor = async (error: unknown) => {
        expect(restarts, String(error)).to.equal(true);
        expect(String(error)).to.include('not the leader');
        await cluster.clock.sleep(3000);
        expect(cluster.proposer).to.equal(follower);
        return get(follower);
      };
      const reads = Promise.all([leader, other].map((id) => get(id).catch(readAtSuccessor)));
      await cluster.pass(1500);
      heal();
      for (const result of await cluster.run(reads)) expect(result).to.include({ value: 'new' });
    });
  }

  it('keeps its write if the leader dies without the decision', async () => {
    const { cluster, leader, follower, other, put, get } = await distantCluster(10);
    cluster.block(leader, other);
    await cluster.run(put(follower, 'new'), 100);
    for (const id of cluster.ids) cluster.crash(id);
    cluster.heal();
    cluster.boot(leader, other);
    await cluster.pass(3000);
    expect(await cluster.run(get(other))).to.include({ value: 'new' });
  });

  it('lets the leader read while no follower can persist the entry', async () => {
    const { cluster, leader, follower, other, put, get } = await distantCluster(10);
    for (const id of [follower, other]) cluster.machine(id).hangDisk();
    put(follower, 'new').catch(() => undefined);
    for (const waitMs of [20, 500, 3000]) {
      await cluster.pass(waitMs);
      expect(await cluster.run(get(leader), 150)).to.include({ value: 'old' });
    }
  });

  it('holds reads back while it is dead and the other follower cannot persist the entry', async () => {
    const { cluster, leader, follower, other, put, get } = await distantCluster(10);
    const heals = [lose(cluster, isVote), cluster.machine(other).hangDisk()];
    await cluster.run(put(follower, 'new'), 100);
    cluster.crash(follower);
    const read = get(leader);
    expect(await cluster.run(Promise.race([read, cluster.clock.sleep(1000)]))).to.equal(undefined);
    for (const heal of heals) heal();
    expect(await cluster.run(read)).to.include({ value: 'new' });
  });

  it('does not count that vote after a promise that says that it lacks the entry', async () => {
    const { cluster, leader, follower, other, put, get } = await distantCluster(10);
    cluster.machine(other).hangDisk();
    // The report reveals a gap, so the follower promises again, and then gets the entry. Its vote is lost.
    const heal = lose(
      cluster,
      (message) =>
        message.kind === 'accepted' || (message.kind === 'accept-decide' && message.values.length > 0),
    );
    let isDone = false;
    const written = put(follower, 'new').then(() => (isDone = true));
    await cluster.pass(80);
    expect(await cluster.run(get(leader), 30)).to.include({ value: 'old' });
    expect(isDone).to.equal(false);
    heal();
    await cluster.run(written);
  });

  it('does not count that vote under the next ballot', async () => {
    const { cluster, leader, follower, other, put } = await distantCluster(10);
    // The follower receives the report without the entry.
    const heal = lose(cluster, (message) => message.kind === 'accept-decide' && message.values.length > 0);
    let isDone = false;
    const written = put(follower, 'new').then(() => (isDone = true));
    await cluster.pass(13);
    cluster.replica(other).engine.takeOver?.();
    cluster.crash(leader);
    heal();
    await cluster.until(() => cluster.replica(other).engine.leader?.phase === 'leading');
    const repair = cluster.machine(other).hangDisk();
    await cluster.pass(200);
    expect(isDone).to.equal(false);
    repair();
    await cluster.run(written);
  });
});

for (const seed of seedsOfRun(12, 12))
  describe(`followers whose disks fill up during their writes (seed ${seed})`, () => {
    for (const stopped of ['follower', 'other'] as const)
      it(`let the leader read, also without the ${stopped === 'other' ? 'second' : 'first'} of them`, async () => {
        const distant = await distantCluster(2, { seed, segmentBytes: 2 ** 14 });
        const { cluster, leader, follower, other, put, get } = distant;
        const followers = [follower, other];
        const random = cluster.simulation.randomFor('writes');
        for (const id of followers)
          cluster.machine(id).disk.capacityBytes = cluster.machine(id).disk.usedBytes;
        const isFull = (id: number) => cluster.replica(id).status().storage?.hasSpace === false;
        const endMs = cluster.clock.now() + 1000;
        while (cluster.clock.now() < endMs) {
          for (const id of cluster.ids) {
            put(id, 'x'.repeat(500)).catch(() => undefined);
            get(id).catch(() => undefined);
          }
          await cluster.pass(random.between(1, 12));
        }
        expect(followers.map(isFull)).to.deep.equal([true, true]);
        const before = await cluster.run(get(leader), 500);
        // The leader repeats its Prepare with a growing pause.
        await cluster.pass(4000);
        cluster.crash(distant[stopped]);
        await cluster.pass(500);
        expect(await cluster.run(get(leader), 500)).to.deep.equal(before);
      });
  });
