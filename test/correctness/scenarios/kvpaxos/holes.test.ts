import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../../../../src/runtime/random.js';
import { heads, ownStream, randomNumeral } from '../random-choices.js';
import { disturbedMs, repetitions, scenario, timeoutMs } from '../report.js';
import { expectValue, KvpaxosCluster } from './cluster.js';

const suite = 'kvpaxos';
const rounds = repetitions(5);
const clientCount = 10;
const undisturbedMs = disturbedMs(3000);

/** Writes and reads its own key through servers 0 and 1 at random while `isRunning`. */
async function client(
  cluster: KvpaxosCluster,
  key: string,
  random: Random,
  isRunning: () => boolean,
): Promise<void> {
  await cluster.withClerk([0], (first) =>
    cluster.withClerk([1], async (second) => {
      let last = '';
      await first.put(key, last);
      while (isRunning()) {
        const clerk = heads(random) ? first : second;
        if (heads(random)) {
          const value = randomNumeral(random);
          await clerk.put(key, value);
          last = value;
        } else {
          await expectValue(clerk, key, last);
        }
      }
    }),
  );
}

describe('kvpaxos', () => {
  scenario(suite, 'Tolerates holes in paxos sequence', timeoutMs, ({ random, observe }) =>
    KvpaxosCluster.with({ serverCount: 5, random }, async (cluster) => {
      observe(cluster);
      for (let round = 0; round < rounds; round += 1) {
        cluster.faults.heal();
        const through2 = cluster.clerk(2);
        await through2.put('q', 'q');

        let isRunning = true;
        const clients = Promise.all(
          Array.from({ length: clientCount }, (_, key) =>
            client(cluster, String(key), ownStream(random), () => isRunning),
          ),
        );
        try {
          await Promise.race([sleep(undisturbedMs), clients]);
          // The partition interrupts proposals of the minority. The majority must decide these slots itself.
          cluster.faults.partition([2, 3, 4], [0, 1]);
          await expectValue(through2, 'q', 'q');
          await through2.put('q', 'qq');
          await expectValue(through2, 'q', 'qq');
        } finally {
          cluster.faults.heal();
          isRunning = false;
          await clients;
        }
        await expectValue(through2, 'q', 'qq');
      }
    }),
  );
});
