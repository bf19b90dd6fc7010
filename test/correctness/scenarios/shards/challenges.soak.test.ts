import { expect } from 'chai';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { begin, countsIn, keys, ownersIn, shardScenario, written } from './lab.js';

describe('challenges', () => {
  shardScenario('after moves to and fro, each key is stored in one group only', async (groups) => {
    const check = await written(groups.clerk());
    await begin(groups, 2, 3, 4);
    for (const group of [2, 3, 4]) {
      await groups.leave(group);
      await groups.settled();
      await groups.join(group);
      await check();
    }
    await groups.expectKeyCounts(countsIn(await groups.settled(), groups.numbers));
  });

  shardScenario('shards are served while the moves of others are stuck', async (groups) => {
    const owners = ownersIn(await begin(groups, 2, 3));
    const check = await written(groups.clerk());
    const alive = keys.filter((_, shard) => owners[shard] === 3);
    await groups.stop(2);
    await groups.join(4);
    await check(alive);
    await groups.leave(2, 3);
    await until(
      'group 3 is drained',
      hangLimitMs,
      async () => !ownersIn(await groups.query()).includes(3) || undefined,
    );
    await check(alive);
    expect(countsIn(await groups.query(), [2, 4])).to.deep.equal([5, 5]);
    await groups.start(2);
    expect(countsIn(await groups.settled(), [2, 4])).to.deep.equal([0, 10]);
    await check();
  });
});
