import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { whileAppending } from '../../../support/appenders.js';
import type { Groups } from '../../../support/groups.js';
import { eventually } from '../wait-until.js';
import { begin, keys, replicated, shardScenario, written } from './lab.js';

async function reconfigure(groups: Groups, after: () => Promise<unknown>) {
  for (const change of [
    () => groups.join(3, 4),
    () => groups.leave(2),
    () => groups.beginMove('7', 3),
    () => groups.join(2),
    () => groups.leave(3),
  ]) {
    await change();
    await after();
  }
  await groups.settled();
}

describe('shardkv', () => {
  shardScenario(
    'a dead replica in each group misses several changes; then all restart from snapshots',
    async (groups) => {
      await begin(groups, 2);
      const check = await written(groups.clerk());
      const stopOne = (index: number) =>
        Promise.all(groups.numbers.map((group) => groups.stop(group, [groups.replicas(group)[index]!])));
      const startAll = () => Promise.all(groups.numbers.map((group) => groups.start(group)));
      await stopOne(0);
      await reconfigure(groups, () => groups.settled().then(() => check()));
      await startAll();
      await stopOne(1);
      await check();
      for (const group of groups.numbers) {
        await groups.stop(group);
        expect(readdirSync(join(groups.directory, `${group}-3`)).join()).to.match(/snapshot-\d/);
      }
      await startAll();
      await check();
    },
    { replicas: 3, optionsOf: () => ({ logLimitSlots: 16 }) },
  );

  shardScenario(
    'appends during joins, leaves, moves and restarts of groups, on a lossy network',
    async (groups, { random, setLossy }) => {
      await begin(groups, 2);
      setLossy(true);
      const restartOne = async () => {
        const group = 1 + random.below(4);
        await groups.stop(group);
        await groups.start(group);
      };
      await whileAppending(
        [1, 1, 1, 2, 2].map((group) => groups.clerk(group)),
        keys,
        async () => {
          await reconfigure(groups, restartOne);
          await eventually('a frame between groups is lost', () => groups.brokenStreams > 0);
        },
      );
    },
    { replicas: replicated },
  );
});
