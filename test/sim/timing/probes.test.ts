import { expect } from 'chai';
import type { Message } from '../../../src/engines/omnipaxos/messages.js';
import { seed } from '../../support/run-settings.js';
import type { SimulatedCluster } from '../../support/simulated-cluster.js';
import { healthyCluster, OpenLoopClients, throttle } from './ailments.js';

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

  it('are not sent to a member whose heartbeats do not offer them, as in 0.6.0', async () => {
    const probed = new Set<string>();
    const cluster = await healthyCluster(3, seed, (starting) =>
      intercept(starting, (message, from, to) => {
        if (message.kind === 'probe') probed.add(to);
        if (message.kind !== 'heartbeat' || from !== starting.machine(3).host) return message;
        const { answersProbes: _, ...earlier } = message;
        return earlier;
      }),
    );
    throttle(cluster, 3);
    await new OpenLoopClients(cluster, [1, 2]).measure(3000);
    expect([...probed]).to.have.members([1, 2].map((id) => cluster.machine(id).host));
  });
});
