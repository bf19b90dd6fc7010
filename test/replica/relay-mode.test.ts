import { expect } from 'chai';
import { RelayKeeper } from '../../src/replica/relay-mode.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { seed } from '../support/run-settings.js';
import { SimulatedCluster } from '../support/simulated-cluster.js';

const route = { target: 'etcd:2379', listenUrls: ['http://synod:3479'], targetUrls: ['http://etcd:2379'] };

describe('The keeper of a relay', () => {
  it('records the route of a relay that has opened without one', async () => {
    const cluster = await SimulatedCluster.start({ engine: 'omnipaxos', seed });
    const replica = cluster.replica(1);
    const action = { kind: 'open-relay', replicaId: 1 } as const;
    const step = { kind: 'import', run: 'relay', number: 0, action } as const;
    await cluster.run(replica.frontend.propose(step, { signal: new Cancellation() }));
    expect(replica.administration.relays).to.deep.equal({ replicaIds: [1], routes: [] });
    new RelayKeeper({
      replica,
      relay: { setMode: () => undefined },
      route,
      clock: cluster.clock,
      logger: silentLogger,
      closing: new Cancellation(),
    }).start();
    await cluster.pass(1000);
    expect(replica.administration.relays?.routes).to.deep.equal([
      { replicaId: 1, target: route.target, urls: ['http://synod:3479', 'http://etcd:2379'] },
    ]);
  });
});
