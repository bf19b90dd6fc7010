import { expect } from 'chai';
import type { Message } from '../../../src/engines/omnipaxos/messages.js';
import type { OmnipaxosEngine } from '../../../src/replica/engine/omnipaxos-engine.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { seed } from '../../support/run-settings.js';
import type { SimulatedCluster } from '../../support/simulated-cluster.js';
import { healthyCluster, OpenLoopClients, othersThan, repeat, throttle } from './ailments.js';

/** Passes each message between replicas through `change` before it is sent. */
function intercept(
  cluster: SimulatedCluster,
  change: (message: Message, from: string, to: string) => Message,
): void {
  const { network } = cluster.simulation;
  const draw = network.drawStreamDelivery.bind(network);
  network.drawStreamDelivery = (link, frame) => {
    const exchange = frame as { body?: Message[] };
    if (exchange.body) exchange.body = exchange.body.map((message) => change(message, link.from, link.to));
    return draw(link, frame);
  };
}

describe(`Probes between voters (seed ${seed})`, () => {
  it('end when the cluster is idle and has no delays', async () => {
    const cluster = await healthyCluster(3, seed);
    const recover = throttle(cluster, 3);
    await new OpenLoopClients(cluster, [1]).measure(2000);
    recover();
    await cluster.pass(5000);
    const kinds = new Set<string>();
    intercept(cluster, (message) => {
      kinds.add(message.kind);
      return message;
    });
    await cluster.pass(5000);
    expect([...kinds]).to.have.members(['heartbeat-request', 'heartbeat']);
  });

  it('do not make the leader ask both followers to confirm each read if both are busy', async () => {
    const cluster = await healthyCluster(3, seed);
    const leader = cluster.proposer;
    for (const id of othersThan(cluster, leader))
      repeat(cluster, 100, () => cluster.machine(id).process!.work(50));
    const clients = new OpenLoopClients(cluster, Array<number>(8).fill(leader));
    await cluster.pass(4000);
    const asked: number[] = [];
    intercept(cluster, (message, from) => {
      if (message.kind === 'confirm' && from === cluster.machine(leader).host) asked.push(message.number);
      return message;
    });
    await clients.measure(3000);
    // Both are asked once in each election timeout.
    expect(asked.length / new Set(asked).size).to.be.within(1, 1.5);
  });

  it('do not make a disconnected peer prompt, even if no other is better', async () => {
    const cluster = await healthyCluster(3, seed);
    const { peer } = cluster.replica(1).engine as OmnipaxosEngine;
    cluster.crash(2);
    cluster.crash(3);
    await cluster.pass(1000);
    expect(peer.areMostPrompt([replicaId(2)])).to.equal(false);
  });
});
