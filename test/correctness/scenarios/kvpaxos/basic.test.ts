import { expect } from 'chai';
import type { Clerk } from '../../../../src/index.js';
import { chainedHash } from '../../../support/reference-fnv.js';
import { isExhaustive } from '../../../support/run-settings.js';
import { heads, ownStream, randomNumeral } from '../random-choices.js';
import { randomFor, scenario, timeoutMs } from '../report.js';
import { expectSameValue, expectValue, KvpaxosCluster } from './cluster.js';

const suite = 'kvpaxos';
const rounds = isExhaustive ? 20 : 4;
const clientsPerRound = 30;

/** Expects that a write through one server is visible through all others at once. */
async function putAndGet(all: Clerk, each: readonly Clerk[]): Promise<void> {
  await all.put('a', 'aa');
  await expectValue(all, 'a', 'aa');
  await each[1]!.put('a', 'aaa');
  await expectValue(each[2]!, 'a', 'aaa');
  await expectValue(each[1]!, 'a', 'aaa');
  await expectValue(all, 'a', 'aaa');
}

/** The tests share one cluster and depend on their order. */
describe('kvpaxos', () => {
  let cluster: KvpaxosCluster;
  let all: Clerk;
  let each: readonly Clerk[];

  before(async () => {
    cluster = await KvpaxosCluster.start({ serverCount: 3, random: randomFor('basic') });
    all = cluster.clerk();
    each = cluster.clerkForEach();
  });
  after(() => cluster.close());

  scenario(suite, 'Basic put/puthash/get', timeoutMs, async ({ observe }) => {
    observe(cluster);
    expect(await all.putHash('a', 'x')).to.equal('');
    await expectValue(all, 'a', chainedHash('', 'x'));
    await putAndGet(all, each);
  });

  scenario(suite, 'Basic put/append/get', timeoutMs, async ({ observe }) => {
    observe(cluster);
    await all.append('app', 'x');
    await all.append('app', 'y');
    await expectValue(all, 'app', 'xy');
    await putAndGet(all, each);
  });

  scenario(suite, 'Concurrent clients', timeoutMs, async ({ random, observe }) => {
    observe(cluster);
    for (let round = 0; round < rounds; round += 1) {
      const clients = Array.from({ length: clientsPerRound }, () => {
        const own = ownStream(random);
        return cluster.withClerk([own.below(3)], async (clerk) => {
          if (heads(own)) await clerk.put('b', randomNumeral(own));
          else await clerk.get('b');
        });
      });
      await Promise.all(clients);
      await expectSameValue(each, 'b');
    }
  });
});
