import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../../../../src/runtime/random.js';
import { chainForms, type ChainForm } from '../chain-form.js';
import { heads, ownStream, randomNumeral, shuffled } from '../random-choices.js';
import { disturbedMs, scenario, timeoutMs } from '../report.js';
import { expectValue, KvpaxosCluster } from './cluster.js';

const suite = 'kvpaxos';
/** Short, so that clerks retry writes at another server while the first attempt is in flight. */
const attemptTimeoutMs = 1000;
const churnMs = disturbedMs(20_000);
const clientCount = 10;
const groupCount = 3;
const holdLimitMs = 200;

async function client(
  cluster: KvpaxosCluster,
  form: ChainForm,
  key: string,
  random: Random,
  isRunning: () => boolean,
): Promise<void> {
  await cluster.withClerk(shuffled(cluster.servers, random), async (clerk) => {
    let held = '';
    await clerk.put(key, held);
    while (isRunning()) {
      if (heads(random)) held = await form.write(clerk, key, held, randomNumeral(random));
      else await expectValue(clerk, key, held);
    }
  });
}

async function repartition(cluster: KvpaxosCluster, random: Random, isRunning: () => boolean): Promise<void> {
  while (isRunning()) {
    const groups: number[][] = Array.from({ length: groupCount }, () => []);
    for (const server of cluster.servers) groups[random.below(groupCount)]!.push(server);
    cluster.faults.partition(...groups);
    await sleep(random.below(holdLimitMs));
  }
}

describe('kvpaxos', () => {
  for (const form of chainForms) {
    describe(form.name, () => {
      scenario(suite, 'Many clients, changing partitions', timeoutMs, ({ random, observe }) =>
        KvpaxosCluster.with({ serverCount: 5, random, attemptTimeoutMs }, async (cluster) => {
          observe(cluster);
          cluster.faults.setAllUnreliable(true);
          const endMs = performance.now() + churnMs;
          const isRunning = () => performance.now() < endMs;
          const churn = repartition(cluster, ownStream(random), isRunning);
          const clients = Promise.all(
            Array.from({ length: clientCount }, (_, key) =>
              client(cluster, form, String(key), ownStream(random), isRunning),
            ),
          );
          // Blocked clients continue after the heal. A failed client ends the test at once.
          await Promise.race([churn, clients.then(() => churn)]);
          cluster.faults.heal();
          await clients;
        }),
      );
    });
  }
});
