import { expect } from 'chai';
import { Clerk } from '../../../src/index.js';
import { itWhenExhaustive } from '../../support/exhaustive.js';
import { inTurn } from '../../support/in-turn.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { routedReplicas, type RoutedReplicas } from './routed-replicas.js';

const long = 'x'.repeat(500_000);

/** Runs in a network namespace of its own. */
describe('links of 2 Mbit/s', () => {
  let cluster: RoutedReplicas;
  let clerk: Clerk;
  async function start(...flags: string[]) {
    cluster = await routedReplicas(flags);
    clerk = new Clerk({ endpoints: cluster.endpoints });
    await cluster.start();
  }
  afterEach(async () => {
    await clerk.close();
    await cluster.remove();
  });

  const putMany = (count: number, bytes: number) =>
    Promise.all(Array.from({ length: count }, (_, index) => clerk.put(`many/${index}`, long.slice(-bytes))));

  it('let a clerk write and read long values', async () => {
    await start();
    cluster.network.limitRate(0, '2mbit');
    await clerk.put('key', long);
    expect(await clerk.get('key')).to.have.length(long.length);
    await putMany(40, 30_000);
    expect(cluster.network.sentBytes(), 'hardly anything is sent twice').to.be.within(1.7e6, 2.5e6);
  });

  itWhenExhaustive('let a clerk write and mirror 3 MB', async () => {
    await start();
    cluster.network.limitRate(0, '2mbit');
    await putMany(100, 30_000);
    expect((await clerk.mirror({ prefix: 'many/' })).size).to.equal(100);
  });

  for (const engine of inTurn(['omnipaxos', 'paxos'])) {
    itWhenExhaustive(`let replicas of ${engine} agree on a long value`, async () => {
      await start(`--engine=${engine}`);
      for (const host of cluster.network.hosts) cluster.network.limitRate(host, '2mbit');
      // With paxos, a retry at another replica would compete with the first attempt for its slot.
      await using writer = new Clerk({
        endpoints: cluster.endpoints,
        attemptTimeoutMs: engine === 'paxos' ? 60_000 : 1000,
      });
      await writer.append('key', long, { timeoutMs: hangLimitMs });
      expect(await clerk.get('key')).to.have.length(long.length);
    });

    itWhenExhaustive(`let a replica of ${engine} fetch a snapshot`, async () => {
      await start(`--engine=${engine}`, '--log-limit-slots=16');
      await cluster.processes.get(3)!.stop();
      await putMany(6, 500_000);
      for (let count = 0; count < 3000; count += 1) await clerk.put('short', 'value');
      const applied = (await cluster.status(1))!.slots!.applied!;
      cluster.network.limitRate(3, '2mbit');
      await cluster.start([3]);
      const returned = cluster.processes.get(3)!;
      await returned.until(
        'it has caught up',
        async () => (await cluster.status(3))!.slots!.applied! >= applied,
      );
      expect(returned.output).to.include('fetching a snapshot').and.not.include('transfer failed');
    });
  }
});
