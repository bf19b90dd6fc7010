import { expect } from 'chai';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { GetStatusResponse } from '../../../gen/synod/inspect/v1/inspect.js';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import { statusToWire } from '../../../src/server/inspect.js';
import { reachableStatus } from '../../../src/status/report.js';
import { summarize, type Summary } from '../../../src/status/summary.js';
import { put } from '../../api/etcd/etcd-client.js';
import type { SimulatedCluster } from '../../support/simulated-cluster.js';
import {
  cpuQuota,
  healthyCluster,
  largePacketLoss,
  narrowLink,
  othersThan,
  packetLoss,
  repeat,
  slowSyncs,
  type Ailment,
} from './ailments.js';
import { contextOf, etcdApiOf } from './etcd-api.js';
import { voterCases } from './voter-cases.js';

/** The status must have noticed an ailment after this time. */
const noticeMs = 8000;
/** A failure is tolerated if a put succeeds within this time after it. */
const recoveryMs = 10_000;
const largeValueBytes = 4000;

interface Condition {
  readonly name: string;
  readonly begin: Ailment['begin'];
  /** Whether the member leads when the condition begins. */
  readonly leads?: boolean;
  /** Of the ten puts in each second. */
  readonly valueBytes: number;
  /** Whether the member keeps up, and so counts. */
  readonly keepsUp: boolean;
}

/** Sends a put to a member, and calls `onSuccess` unless it fails. */
function send(cluster: SimulatedCluster, id: number, valueBytes: number, onSuccess?: () => void): void {
  const request = put('key', 'x'.repeat(valueBytes));
  cluster.machine(id).process?.after(0, () => {
    etcdApiOf(cluster, id)
      .call(KVService.put, request, contextOf())
      .then(onSuccess, () => undefined);
  });
}

const conditions: readonly Condition[] = [
  { name: 'is healthy', begin: () => undefined, valueBytes: largeValueBytes, keepsUp: true },
  { ...slowSyncs, valueBytes: 10, keepsUp: true },
  { ...cpuQuota, valueBytes: 10, keepsUp: true },
  { ...packetLoss, valueBytes: 10, keepsUp: true },
  { ...narrowLink, name: 'has 2 Mbit/s for 800 kB/s of puts', valueBytes: 80_000, keepsUp: false },
  { ...largePacketLoss, valueBytes: largeValueBytes, keepsUp: false },
  {
    ...largePacketLoss,
    name: 'loses large packets as the leader',
    leads: true,
    valueBytes: largeValueBytes,
    keepsUp: false,
  },
  {
    name: 'loses large packets, and has missed a single large value',
    begin: (cluster, id) => {
      largePacketLoss.begin(cluster, id);
      send(cluster, cluster.proposer, largeValueBytes);
    },
    valueBytes: 10,
    keepsUp: false,
  },
];

function summaryOf(cluster: SimulatedCluster): Summary {
  const messages = cluster.ids.map((id) => ({
    ...GetStatusResponse.decode(new Uint8Array()),
    ...statusToWire(cluster.replica(id).status()),
  }));
  return summarize(messages.map((message) => reachableStatus(message.address, message)));
}

/** Returns a cluster whose member `sick` has been in the condition for a while, under load. */
async function clusterIn(condition: Condition, engine: EngineName, voters: number, seed: number) {
  const cluster = await healthyCluster(voters, seed, undefined, engine);
  for (const id of cluster.ids)
    cluster.machine(id).process?.after(0, () => cluster.replica(id).readProbe.start());
  const leader = cluster.proposer;
  const follower = othersThan(cluster, leader)[seed % (voters - 1)]!;
  const [sick, writer] = condition.leads === true ? [leader, follower] : [follower, leader];
  condition.begin(cluster, sick);
  const stopLoad = repeat(cluster, 100, () => send(cluster, writer, condition.valueBytes));
  await cluster.pass(noticeMs);
  return { cluster, writer, sick, stopLoad };
}

/** Kills some members, and returns whether a large put then succeeds at any of the others. */
async function survives(cluster: SimulatedCluster, victims: readonly number[]): Promise<boolean> {
  for (const id of victims) cluster.crash(id);
  let hasSucceeded = false;
  repeat(cluster, 500, () => {
    for (const id of cluster.ids) send(cluster, id, largeValueBytes, () => (hasSucceeded = true));
  });
  const endMs = cluster.clock.now() + recoveryMs;
  await cluster.until(() => hasSucceeded || cluster.clock.now() >= endMs);
  return hasSucceeded;
}

const itWithVoters = voterCases();

for (const engine of ['omnipaxos', 'paxos'] as const)
  describe(`The failures that the voters of ${engine} tolerate`, () => {
    for (const condition of conditions)
      for (const isWriterKilled of [true, false])
        itWithVoters(
          `are those of the status if one ${condition.name}, and the ${isWriterKilled ? 'writer dies' : 'writer stays'}`,
          async (voters, seed) => {
            const spare = (voters - 1) / 2;
            const { cluster, writer, sick, stopLoad } = await clusterIn(condition, engine, voters, seed);
            const summaries: Summary[] = [];
            const stopAsking = repeat(cluster, 100, () => summaries.push(summaryOf(cluster)));
            await cluster.pass(3000);
            stopAsking();
            stopLoad();

            const claimed = Math.max(...summaries.map(({ mayFail }) => mayFail));
            const bystanders = othersThan(cluster, sick).filter((id) => id !== writer);
            const victims = (isWriterKilled ? [writer, ...bystanders] : bystanders).slice(0, claimed);
            expect(await survives(cluster, victims), `a put after ${claimed} kills`).to.equal(true);
            expect(claimed, 'tolerated failures').to.equal(condition.keepsUp ? spare : spare - 1);
            if (condition.keepsUp) return;
            for (const { severity, detail } of summaries) {
              expect(severity, detail).to.equal('warning');
              expect(detail).not.to.include('No action');
              expect(detail).to.include(`eplica ${sick}`);
            }
          },
        );

    itWithVoters('include a member again once it has caught up', async (voters, seed) => {
      const spare = (voters - 1) / 2;
      const cluster = await healthyCluster(voters, seed, undefined, engine);
      const [sick = 0] = othersThan(cluster, cluster.proposer);
      const cure = cluster.simulation.network.loseLargePackets(cluster.machine(sick).host, 1450);
      send(cluster, cluster.proposer, largeValueBytes);
      await cluster.pass(noticeMs);
      expect(summaryOf(cluster).mayFail).to.be.below(spare);
      cure();
      await cluster.pass(noticeMs);
      expect(summaryOf(cluster)).to.include({ state: 'healthy', mayFail: spare });
    });
  });
