import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Clerk } from '../../../../src/index.js';
import { put, range } from '../../../api/etcd/etcd-client.js';
import { etcdAt, watchStream } from '../../../api/shards/three-groups.js';
import { Groups } from '../../../support/groups.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { scenario } from '../report.js';
import { shardScenario } from './lab.js';

const keyCount = 3000;
const keyOf = (index: number) => `load/${String(index).padStart(4, '0')}`;

/** Sends up to 3,000 requests per second, of which a tenth are writes. */
async function load(clerk: Clerk, draw: () => string, ended: AbortSignal) {
  let count = 0;
  for (; !ended.aborted; count += 600)
    await Promise.all([
      sleep(200),
      ...Array.from({ length: 600 }, (_, index) => (index % 10 ? clerk.get(draw()) : clerk.put(draw(), 'x'))),
    ]);
  return count;
}

describe('the operation of three groups', () => {
  scenario(
    'shards',
    'a skewed load on one prefix spreads within 10 % of the mean, and the map then rests',
    6 * hangLimitMs,
    ({ random, observe }) =>
      Groups.with({ groups: 3, optionsOf: () => ({ logLimitSlots: 100_000 }) }, async (groups) => {
        const counts = observe({ peerCount: 3, rpcCount: 0, operationCount: 0 });
        await groups.allow('load/', 0);
        await groups.join(2, 3);
        const draw = () => keyOf(Math.floor(keyCount * random.between(0, 1) ** 2));
        const probes = Array.from({ length: 20_000 }, draw);
        const ended = new AbortController();
        const balanced = async () => {
          const startMs = performance.now();
          let last = { version: 0, sinceMs: startMs };
          await until('the load is even for 30 s', 5 * hangLimitMs, async () => {
            await sleep(1000);
            const { version, shards } = await groups.query();
            counts.rpcCount += 1;
            if (version !== last.version) last = { version, sinceMs: performance.now() };
            if (performance.now() - last.sinceMs < 30_000) return undefined;
            const starts = shards.map(({ start }) => start.toString());
            const owners = probes.map((key) => shards[starts.findLastIndex((start) => start <= key)]!.group);
            const shares = groups.numbers.map(
              (group) => (3 * owners.filter((owner) => owner === group).length) / probes.length,
            );
            if (shares.some((share) => Math.abs(share - 1) > 0.1)) return undefined;
            console.log(
              `  ${shares.join(', ')} of the mean in ${shards.length} shards after ${Math.round((last.sinceMs - startMs) / 1000)} s`,
            );
            return true;
          });
        };
        [counts.operationCount] = await Promise.all([
          load(groups.clerk(), draw, ended.signal),
          balanced().finally(() => ended.abort()),
        ]);
      }),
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
      for (const endMs = performance.now() + 60_000; performance.now() < endMs; count += 1) {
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
