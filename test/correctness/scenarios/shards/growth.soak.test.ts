import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../../../../src/index.js';
import { StatusClient } from '../../../../src/status/client.js';
import { flaggedCluster } from '../../../system/processes/flagged-cluster.js';
import { whileAppending } from '../../../support/appenders.js';
import { runClient } from '../../../support/run-client.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { scenario } from '../report.js';
import { engineFor } from '../variant.js';

const tenants = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => `/t/${name}/`);
const value = 'v'.repeat(8000);

describe('a cluster of processes with data, under 16 clerks that append', () => {
  const engine = engineFor('growth');
  scenario(
    'shards',
    `gets two groups, loses leaders during moves, and drains a group (${engine})`,
    4 * hangLimitMs,
    async ({ observe }) => {
      const counts = observe({ peerCount: 9, rpcCount: 0, operationCount: 0 });
      const groups = await Promise.all(
        [1, 2, 3].map(() => flaggedCluster(['--engine', engine, '--election-timeout', '200ms'])),
      );
      const endpoints = groups[0]!.addresses;
      const clerks = Array.from({ length: 16 }, () => new Clerk({ endpoints }));
      const synod = async (...words: string[]) => {
        const { exitCode, stdout, stderr } = await runClient([...words, '--endpoints', endpoints.join()]);
        counts.rpcCount += 1;
        expect(exitCode, stderr).to.equal(0);
        return stdout;
      };
      const isAtRest = (list: string) => !/mov|delet/.test(list);
      /** Returns false if the moves have completed before they were listed. */
      const killedDuringMove = async (number: number, leader: number, command: string[]) => {
        let hasReturned = false;
        const [isKilled] = await Promise.all([
          until('a move is listed', hangLimitMs, async () => {
            // Only a list that is requested after the command has returned can show that the moves are over.
            const wasOrdered = hasReturned;
            const list = await synod('shard', 'list');
            if (!list.includes('moving to group')) return wasOrdered && isAtRest(list) ? false : undefined;
            await groups[number - 1]!.kill([leader]);
            return true;
          }),
          synod(...command, '--no-wait').then(() => (hasReturned = true)),
        ]);
        return isKilled;
      };
      const add = (number: number) => ['group', 'add', groups[number - 1]!.addresses[0]!];
      const drain = (number: number) => ['group', 'drain', `${number}`];
      const killLeaderDuring = async (number: number, command: string[], reversal: string[]) => {
        const group = groups[number - 1]!;
        const client = new StatusClient(group.addresses[0]!);
        const leader = await until(`group ${number} has a leader`, hangLimitMs, async () => {
          // Without a leader, the first replica performs the moves.
          if (engine === 'paxos') return 1;
          const status = await client.getStatus({ timeoutMs: hangLimitMs });
          return status.reachable ? (status.leader?.id ?? undefined) : undefined;
        }).finally(() => client.close());
        for (let misses = 0; !(await killedDuringMove(number, leader, command)); misses += 1) {
          expect(misses, `${command.join(' ')} lists no move`).to.be.below(4);
          await synod(...reversal);
        }
        await sleep(1000);
        await group.start([leader]);
        await until(
          'the moves complete',
          hangLimitMs,
          async () => isAtRest(await synod('shard', 'list')) || undefined,
        );
      };
      try {
        await Promise.all(groups.map((group) => group.start()));
        for (const tenant of tenants)
          await Promise.all(
            Array.from({ length: 300 }, (_, index) => clerks[0]!.put(`${tenant}${index}`, value)),
          );
        counts.operationCount = await whileAppending(
          clerks,
          tenants.map((tenant) => `${tenant}log`),
          async () => {
            await synod('shard', 'allow', '/t/', '--depth', '1');
            await synod('shard', 'split', ...tenants.slice(1));
            await killLeaderDuring(1, add(2), drain(2));
            await killLeaderDuring(3, add(3), drain(3));
            await killLeaderDuring(2, drain(2), add(2));
            // A group is listed as down after 3 s without a response, which the kill can cause.
            const list = await until('no group is down', hangLimitMs, async () => {
              const listed = await synod('group', 'list');
              return listed.includes(' down ') ? undefined : listed;
            });
            expect(list, list).to.match(/^2 +drained +0 [^]*^3 +active +3 /m);
          },
          150,
        );
        await groups[1]!.kill();
        for (const prefix of tenants) {
          let count = 0;
          for await (const entry of clerks[0]!.list({ prefix })) count += Number(entry.value === value);
          expect(count, prefix).to.equal(300);
        }
      } finally {
        await Promise.all(clerks.map((clerk) => clerk.close()));
        for (const group of groups) await group.close();
      }
    },
  );
});
