import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { put, range } from '../../../api/etcd/etcd-client.js';
import { etcdAt, eventually, watchStream } from '../../../api/shards/three-groups.js';
import { shards } from '../../../support/groups.js';
import { replicated, shardScenario } from './lab.js';

describe('the operation of three groups', () => {
  // test/sim/balancing.test.ts shows what the balancer does with these loads.
  shardScenario(
    'the requests of clients count as the load of their shards, in any group',
    async (groups) => {
      await groups.join(2, 3);
      await groups.move('1', 1);
      await groups.move('2', 2);
      await groups.move('3', 3);
      const clerk = groups.clerk();
      await eventually('exactly the requested shards have a load', async () => {
        await Promise.all([clerk.get('1/key'), clerk.put('2/key', ''), clerk.get('3/key')]);
        const { loads } = await groups.call(shards.balance, {});
        const loaded = loads.filter(({ requestsPerSecond }) => requestsPerSecond > 0);
        return loaded.map(({ start }) => String(start)).join() === '1,2,3';
      });
    },
    { groups: 3, replicas: replicated },
  );

  shardScenario(
    'the others serve while group 1 is down for a minute, with a restart in group 2',
    async (groups) => {
      await groups.join(2, 3);
      await groups.move('1', 2);
      await groups.move('2', 3);
      const [client, clerk] = [etcdAt(groups)(3), groups.clerk(3)];
      const { ID } = await client.leaseGrant({ TTL: 20n, ID: 0n });
      await client.put(put('1/leased', '', { lease: ID }));
      const watch = watchStream(groups, client);
      await watch.create('1', '3');
      await groups.stop(1);
      let count = 0;
      for (const endMs = performance.now() + 60_000; performance.now() < endMs || count < 8; count += 1) {
        if (count === 5) await groups.stop(2).then(() => groups.start(2));
        await clerk.put(`${1 + (count % 2)}/${count}`, '');
        expect((await client.range(range('1', '3'))).count).to.equal(BigInt(count + 2));
        expect(await watch.events(count + 1)).to.have.length(count + 1);
        await sleep(1000);
      }
      await groups.start(1);
      await clerk.leases.revoke(String(ID));
      expect(String((await watch.events(count + 1)).at(-1)!.kv!.key)).to.equal('1/leased');
    },
    { groups: 3, optionsOf: () => ({ electionTimeoutMs: 1000 }) },
  );
});
