import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { engineOfRun, otherEngine } from './engines.js';
import { MemberCluster, removedCode } from './member-cluster.js';

describe(`A cluster under load (${engineOfRun})`, () => {
  let cluster: MemberCluster;
  afterEach(() => cluster.close());

  it('replaces a lost replica, and then all three, without a failed call', async () => {
    cluster = await MemberCluster.start(engineOfRun, { clerks: 16 });
    await cluster.kill(3);
    await rm(cluster.dataOf(3), { recursive: true });
    for (const [old, successor] of [
      [3, 4],
      [1, 5],
      [2, 6],
      [4, 7],
    ] as const) {
      await cluster.join(successor, cluster.addressOf(successor === 4 ? 1 : successor - 1));
      await cluster.changes('replace', String(old));
      if (old !== 3) expect((await cluster.processOf(old).exited).exit).to.equal(removedCode);
    }
    await cluster.serves(5, 6, 7);
    await cluster.checkWrites();
  });

  it('grows from one voter to five, and shrinks to three in one step', async () => {
    cluster = await MemberCluster.start(engineOfRun, { founders: 1 });
    await cluster.refuses(/no voter would be left; add another one first\n$/, 'remove', '1');
    const endings = [];
    for (const id of [2, 3, 4, 5]) {
      await cluster.join(id, cluster.addressOf(1));
      endings.push(await cluster.changes('add', String(id)));
    }
    expect(endings.map((text) => /(\d) voters: /.exec(text)?.[1]).join('')).to.equal('2345');
    expect(await cluster.changes('remove', '1', '4')).to.match(
      /1 has been removed.* 4 has been removed.* 3 voters: /,
    );
    await cluster.serves(2, 3, 5);
    await cluster.checkWrites();
  });

  // Each engine has its own connections.
  for (const engine of [engineOfRun, otherEngine])
    it(`finds itself after all replicas have moved: ${engine}`, async () => {
      cluster = await MemberCluster.start(engine);
      await cluster.checkWrites();
      await cluster.kill(1, 2, 3);
      for (const id of [1, 2, 3]) cluster.move(id);
      // The first two start before the replica that they name.
      for (const id of [1, 2, 3]) await cluster.join(id, cluster.addressOf((id % 3) + 1));
      await cluster.serves(1, 2, 3);
      await cluster.checkWrites();
    });

  it('replaces a lost voter by itself, which stops when it returns after two changes', async () => {
    cluster = await MemberCluster.start(engineOfRun);
    await cluster.refuses(
      /unreachable for at least 2000 ms before it can be replaced\n$/,
      'policy',
      '--replace-after',
      '1s',
    );
    await cluster.kill(3);
    await cluster.join(4, cluster.addressOf(1));
    const { stdout } = await cluster.member('policy', '--replace-after', '3s');
    expect(stdout).to.equal('a learner replaces a voter that is unreachable for 3s\n');
    await until('replica 4 has taken the place', hangLimitMs, async () => {
      const { ids, settled } = await cluster.list();
      return (settled && ids.join() === '1,2,4') || undefined;
    });
    expect((await cluster.member('policy', '--json')).stdout).to.equal('{"replaceAfterMs":3000}\n');
    await cluster.changes('policy', '--replace-after', 'off');
    await cluster.join(5, cluster.addressOf(1));
    await cluster.changes('replace', '2');
    expect((await cluster.startFounder(3).exited).exit).to.equal(removedCode);
    await cluster.checkWrites();
  });
});
