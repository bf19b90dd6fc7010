import { expect } from 'chai';
import type { Request } from '../../../src/state/operation.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { rejection } from '../../support/rejection.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { isExhaustive, seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { execute } from '../../support/execute.js';

/** As in the clusters of the simulator. */
const electionTimeoutMs = 100;
const refusalTimeouts = 10;
const seeds = seedsOfRun(1, 2);

const everyRequest: readonly Request[] = [
  { kind: 'operation', operation: { kind: 'get', key: 'k' }, session: undefined },
  { kind: 'operation', operation: { kind: 'put', key: 'k', value: 'x' }, session: undefined },
  { kind: 'operation', operation: { kind: 'append', key: 'k', value: 'x' }, session: undefined },
  { kind: 'open-session' },
];

async function start(replicaCount: number, clusterSeed: number): Promise<SimulatedCluster> {
  const cluster = await SimulatedCluster.start({
    engine: 'omnipaxos',
    replicaCount,
    seed: clusterSeed,
    network: { delayLimitMs: 1 },
    diskLatency: { syncLimitMs: 1, slowFraction: 0, slowSyncLimitMs: 1 },
  });
  await cluster.pass(3 * electionTimeoutMs);
  return cluster;
}

/** Sends every kind of request to these replicas, and expects that all fail in time. Returns the reasons. */
async function refusals(cluster: SimulatedCluster, ids: readonly number[]): Promise<string[]> {
  const calls = ids.flatMap((id) => everyRequest.map((request) => execute(cluster.replica(id), request)));
  const errors = Promise.all(calls.map((call) => rejection(call, CallError)));
  return (await cluster.run(errors, refusalTimeouts * electionTimeoutMs)).map(({ reason }) => reason);
}

type Depose = (cluster: SimulatedCluster, leader: number, one: number, other: number) => void;

const deposeMethods: Readonly<Record<string, Depose>> = {
  'is alone': (cluster, leader) => cluster.isolate(leader),
  'receives nothing': (cluster, leader, ...others) => others.forEach((id) => cluster.block(id, leader)),
  'reaches no peer': (cluster, leader, ...others) => others.forEach((id) => cluster.block(leader, id)),
  'is at the end of a chain': (cluster, leader, end) => cluster.cut(leader, end),
};

/** Counts the messages of peers and clients from now on. The returned function halves them, as for request and reply. */
function countRpcs({ simulation: { network } }: SimulatedCluster): () => number {
  let messages = 0;
  const draw = network.drawStreamDelivery.bind(network);
  network.drawStreamDelivery = (link, frame) => {
    const isExchange = typeof frame === 'object' && frame !== null && 'body' in frame;
    messages += isExchange && Array.isArray(frame.body) ? frame.body.length : 1;
    return draw(link, frame);
  };
  const send = network.send.bind(network);
  network.send = (...call) => {
    messages += 1;
    send(...call);
  };
  return () => messages / 2;
}

/** Lets each clerk alternate between Append and Get. */
function work(cluster: SimulatedCluster, clerkCount: number, callsPerClerk: number): Promise<unknown> {
  const client = async (key: string) => {
    const clerk = cluster.clerk();
    for (let call = 0; call < callsPerClerk; call += 1)
      await (call % 2 === 0 ? clerk.append(key, 'x') : clerk.get(key));
  };
  return cluster.run(Promise.all(Array.from({ length: clerkCount }, (_, key) => client(String(key)))));
}

describe(`The timing of the key/value service on OmniPaxos (seed ${seed})`, () => {
  it('fails every call within 10 election timeouts after all links are cut', async () => {
    for (const clusterSeed of seeds) {
      const cluster = await start(5, clusterSeed);
      for (const id of cluster.ids) cluster.isolate(id);
      expect(['NOT_PROPOSED', 'OUTCOME_UNKNOWN']).to.include.members(await refusals(cluster, cluster.ids));
      expect(new Set(await refusals(cluster, cluster.ids))).to.deep.equal(new Set(['NOT_PROPOSED']));
    }
  });

  for (const [how, depose] of Object.entries(deposeMethods)) {
    it(`fails waiting and new calls within 10 election timeouts at a leader that ${how}`, async () => {
      for (const clusterSeed of seeds) {
        const cluster = await start(3, clusterSeed);
        const leader = cluster.proposer;
        const [one = 0, other = 0] = cluster.ids.filter((id) => id !== leader);
        depose(cluster, leader, one, other);
        // The end of a chain has a majority until its successor is elected.
        if (how.includes('chain'))
          await cluster.until(
            () => cluster.replica(other).engine.leader?.replica === one,
            5 * electionTimeoutMs,
          );
        await refusals(cluster, [leader]);
        expect(new Set(await refusals(cluster, [leader]))).to.deep.equal(new Set(['NOT_PROPOSED']));
      }
    });
  }

  it('keeps the first leader of five replicas under 16 clerks', async () => {
    const cluster = await SimulatedCluster.start({ engine: 'omnipaxos', replicaCount: 5, seed });
    await cluster.pass(3 * electionTimeoutMs);
    const ballots = () => cluster.ids.map((id) => cluster.replica(id).engine.leader?.ballot);
    const before = ballots();
    const endMs = cluster.clock.now() + (isExhaustive ? 150 : 20) * electionTimeoutMs;
    while (cluster.clock.now() < endMs) await work(cluster, 16, 10);
    expect(ballots()).to.deep.equal(before);
  });

  for (const { name, replicaCount, clerkCount, labRpcs, cut } of [
    { name: 'one client', replicaCount: 3, clerkCount: 1, labRpcs: 2826 / 306 },
    { name: 'three clients', replicaCount: 3, clerkCount: 3, labRpcs: 8767 / 918 },
    { name: 'five replicas', replicaCount: 5, clerkCount: 1, labRpcs: 16_820 / 678 },
    { name: 'a chain', replicaCount: 3, clerkCount: 1, labRpcs: 6570 / 678, cut: true },
  ]) {
    it(`needs fewer RPCs per operation than the lab with ${name}, heartbeats included`, async () => {
      const cluster = await start(replicaCount, seed);
      const rpcCount = countRpcs(cluster);
      if (cut === true) cluster.cut(cluster.proposer, (cluster.proposer % replicaCount) + 1);
      await work(cluster, clerkCount, 100);
      expect(rpcCount() / (clerkCount * 100)).to.be.within(1, labRpcs);
    });
  }

  it('needs fewer RPCs per operation than the lab if peers lose a tenth of their messages, heartbeats included', async () => {
    const cluster = await start(3, seed);
    const { network } = cluster.simulation;
    const draw = network.drawStreamDelivery.bind(network);
    // Lost calls of clients fail at once in the lab, but time out here. So only the links between peers are unreliable.
    network.drawStreamDelivery = (link, frame) => {
      const delivery = draw(link, frame);
      const isBetweenPeers = link.name.startsWith('exchange');
      return isBetweenPeers
        ? { ...delivery, delayMs: 26 * delivery.delayMs, isLost: delivery.draw < 0.1 }
        : delivery;
    };
    const rpcCount = countRpcs(cluster);
    await work(cluster, 1, 300);
    expect(rpcCount() / 300).to.be.within(1, 215 / 15);
  });
});
