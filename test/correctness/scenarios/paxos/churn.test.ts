import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '../../../../src/runtime/random.js';
import { disturbedMs, scenario, timeoutMs } from '../report.js';
import { PaxosCluster } from './cluster.js';

const suite = 'paxos';
/** New slots are started while fewer than this are undecided at some peer. */
const undecidedLimit = 10;

const churnMs = disturbedMs(20_000);
/** Upper bound for the duration of a partition. */
const holdBelowMs = 200;
/** Upper bound for the intervals between starts, and between comparisons of all slots. */
const gapBelowMs = 300;

/** Partitions five unreliable peers into three random groups repeatedly, while all of them propose for every slot. */
async function changePartitions(cluster: PaxosCluster, random: Random): Promise<void> {
  cluster.faults.setAllUnreliable(true);
  const endMs = performance.now() + churnMs;
  const churning = () => performance.now() < endMs;
  let slotCount = 0;

  const repartition = async () => {
    while (churning()) {
      const groups: number[][] = [[], [], []];
      for (const index of cluster.indices) groups[random.below(groups.length)]!.push(index);
      cluster.faults.partition(...groups);
      await sleep(random.below(holdBelowMs));
    }
  };
  const undecidedCount = (): number => {
    let count = 0;
    for (let slot = 0; slot < slotCount; slot += 1) {
      if (cluster.decidedCount(slot) < cluster.peerCount) count += 1;
    }
    return count;
  };
  const request = async () => {
    while (churning()) {
      if (undecidedCount() < undecidedLimit) {
        for (const index of cluster.indices) cluster.propose(index, slotCount, String(random.below(10)));
        slotCount += 1;
      }
      await sleep(random.below(gapBelowMs));
    }
  };
  const scan = async () => {
    while (churning()) {
      undecidedCount();
      await sleep(random.below(gapBelowMs));
    }
  };
  await Promise.all([repartition(), request(), scan()]);

  cluster.faults.setAllUnreliable(false);
  cluster.faults.heal();
  for (let slot = 0; slot < slotCount; slot += 1) await cluster.waitForAll(slot);
  console.log(`  ${slotCount} slots`);
}

describe('paxos', () => {
  scenario(suite, 'Many requests, changing partitions', timeoutMs, ({ random, observe }) =>
    PaxosCluster.with({ peerCount: 5, random }, (cluster) => changePartitions(observe(cluster), random)),
  );
});
