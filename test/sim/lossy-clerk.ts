import { BaseClerk } from '../../src/client/base-clerk.js';
import { inOneCluster } from '../../src/client/endpoints/cluster-binding.js';
import { Namespace } from '../../src/client/namespace.js';
import { RoundRobinSelector } from '../../src/client/endpoints/round-robin-selector.js';
import { StoreClient } from '../../src/client/store/client.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { directConnection, groupSelectors } from '../../src/sim/clusters/client-connection.js';
import type { VotingCluster } from '../../src/sim/clusters/voting-cluster.js';
import type { Simulation } from '../../src/sim/core/simulation.js';

const host = 'lossy-clerk';

const isWrite = (name: string, request: unknown): boolean =>
  /^Lease(Grant|Revoke)/.test(name) ||
  /requestPut|requestDeleteRange|"kind":"(put|append)/.test(
    JSON.stringify(request, (_key, value: unknown) => (typeof value === 'bigint' ? 0 : value)),
  );

/** The parts of a `Clerk`, in a simulated network that can cut it off during a write. */
export class LossyClerk extends Namespace {
  constructor(
    private readonly simulation: Simulation,
    private readonly clusters: readonly VotingCluster[],
    home: VotingCluster,
    /** Whether the other groups accept its connections. */
    readonly reach: { isDirect: boolean },
  ) {
    const [process, random] = [simulation.newProcess(host), simulation.randomFor(host)];
    const { clock } = process;
    const homeEnds = home.clientEnds(host, process, 0);
    const all = clusters.flatMap((cluster) =>
      cluster
        .clientEnds(host, process, 0)
        .map((ends) => ({ ...ends, callee: () => (reach.isDirect ? ends.callee() : undefined) })),
    );
    const selector = new RoundRobinSelector(inOneCluster(homeEnds.map(directConnection), clock), random);
    const common = { selector, clock, attemptTimeoutMs: 1000, timeoutMs: 60_000 };
    const base = new BaseClerk({
      ...common,
      sequenceWindow: 1024,
      selectorFor: groupSelectors(homeEnds, all, clock, random),
    });
    super(
      base,
      new StoreClient({
        ...common,
        retryLoop: base.retryLoop,
        sessions: base,
        random,
        closing: new Cancellation(),
      }),
    );
  }

  /** Lets some responses to writes pass, and cuts the clerk off at the next one. `heal` is defined from then on. */
  loseResponse(passed: number): { heal?: () => void; disarm: () => void } {
    const { network } = this.simulation;
    const loss: ReturnType<LossyClerk['loseResponse']> = { disarm: () => (network.onSend = () => undefined) };
    let responses = 0;
    network.onSend = (link) => {
      if (link.to !== host || !('request' in link) || !isWrite(link.name, link.request)) return;
      if ((responses += 1) <= passed) return;
      loss.disarm();
      const heals = this.clusters
        .flatMap(({ machines }) => machines)
        .flatMap((machine) => [network.block(host, machine.host), network.block(machine.host, host)]);
      loss.heal = () => heals.forEach((heal) => heal());
    };
    return loss;
  }
}
