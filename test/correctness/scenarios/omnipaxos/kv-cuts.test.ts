import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../../../../src/index.js';
import type { Random } from '../../../../src/runtime/random.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { heads } from '../random-choices.js';
import { disturbedMs } from '../report.js';
import { eventually } from '../wait-until.js';
import type { KvomnipaxosCluster } from './kv-cluster.js';
import { row, workload, type Row, type RowTitle } from './kv-row.js';

/** Time for all servers to exchange heartbeats, and for a needless election after a cut to show. */
const settleMs = disturbedMs(2000);
/** Number of writes that the hub misses before it becomes the only possible leader. */
const missedWrites = 10;

/** Cuts links so that only the returned server can lead, or should. */
type Cut = (cluster: KvomnipaxosCluster, random: Random) => Promise<number>;

const otherThan = (leader: number, { servers }: KvomnipaxosCluster, random: Random): number => {
  const others = servers.filter((server) => server !== leader);
  return others[random.below(others.length)]!;
};

/** Keeps only the links between the hub and these servers. */
function star({ faults, servers }: KvomnipaxosCluster, hub: number, ends: readonly number[]): void {
  faults.isolate(servers);
  faults.link(hub, ends);
}

/** Quorum loss: a star around a server other than the leader. The leader runs but is connected only to the hub. */
const quorumLoss: Cut = async (cluster, random) => {
  const leader = await cluster.untilSynced();
  const hub = otherThan(leader, cluster, random);
  cluster.faults.mode = heads(random) ? 'black-hole' : 'fail-at-once';
  star(cluster, hub, cluster.servers);
  return hub;
};

/** Constrained election: the leader is isolated, and the hub lacks entries that the other servers have. */
const constrainedElection: Cut = async (cluster, random) => {
  const hub = otherThan(await cluster.untilSynced(), cluster, random);
  const others = cluster.servers.filter((server) => server !== hub);
  cluster.faults.mode = heads(random) ? 'black-hole' : 'fail-at-once';
  cluster.faults.isolate(hub);
  // These writes are not among the operations of the lab, which the clerks of the cluster count.
  const clerk = new Clerk({
    endpoints: others.map((server) => cluster.endpoint(server)),
    timeoutMs: hangLimitMs,
  });
  try {
    for (let write = 0; write < missedWrites; write += 1) await clerk.put('missed', 'by the hub');
  } finally {
    await clerk.close();
  }
  const leader = await cluster.untilLedBy(...others);
  star(
    cluster,
    hub,
    cluster.servers.filter((server) => server !== leader),
  );
  const reachOf = (server: number) => cluster.replica(server).status().log.max;
  const decided = cluster.replica(leader).status().log.applied;
  expect(reachOf(hub), "the end of the hub's log compared with the decided index").to.be.below(decided!);
  return hub;
};

/** Chained: the middle server is connected to both ends, one of which led. */
const chained: Cut = async (cluster, random) => {
  const leader = await cluster.untilSynced();
  const other = otherThan(leader, cluster, random);
  cluster.faults.mode = heads(random) ? 'black-hole' : 'fail-at-once';
  cluster.faults.cut(leader, other);
  return other;
};

/** Cuts links, runs the workload, heals the links and runs the workload again. */
async function cutAndHeal(run: Row, cut: Cut, steps: number): Promise<void> {
  const { cluster, random } = run;
  await sleep(settleMs);
  const successor = await cut(cluster, random);
  // Every server of a chain reaches a majority, so a late heartbeat may elect any of them.
  await eventually(
    `server ${successor} leads after the cut (${cluster.faults.mode})`,
    () => cluster.leader === successor || (cut === chained && cluster.wasLate),
  );
  const roundBefore = cluster.round;
  await sleep(settleMs);
  await workload(run, steps);
  if (!cluster.wasLate) expect(cluster.round - roundBefore, 'elections while clients work').to.equal(0);
  cluster.faults.heal();
  await cluster.untilSynced();
  await workload(run, steps);
}

interface Figure {
  readonly name: 'A' | 'B' | 'C';
  readonly cut: Cut;
  /** Steps of the single client before the cut. */
  readonly stepsBefore: number;
}

const figures: readonly Figure[] = [
  { name: 'A', cut: quorumLoss, stepsBefore: 50 },
  { name: 'B', cut: constrainedElection, stepsBefore: 10 },
  { name: 'C', cut: chained, stepsBefore: 10 },
];

describe('omnipaxos', () => {
  for (const { name, cut, stepsBefore } of figures) {
    const one: RowTitle = `Basic Fig 5${name} One Client`;
    row(one, { clientCount: 1 }, async (run) => {
      await workload(run, stepsBefore);
      await cutAndHeal(run, cut, 50);
    });

    const many: RowTitle = `Basic Fig 5${name} Many Client`;
    row(many, { clientCount: 3 }, (run) => cutAndHeal(run, cut, 5));
  }
});
