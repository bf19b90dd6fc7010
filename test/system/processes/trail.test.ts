import { expect } from 'chai';
import { readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../../../src/index.js';
import { put, range } from '../../api/etcd/etcd-client.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { expectEachOnce, history, linesIn } from '../../trail/recorded.js';
import { flaggedCluster, ids, type FlaggedCluster } from './flagged-cluster.js';

describe('the trails of three processes', () => {
  let cluster: FlaggedCluster;
  beforeEach(async () => (cluster = await flaggedCluster([])));
  afterEach(() => cluster.close());

  const trailOf = (id: number) => join(cluster.path, `trail-${id}`);
  const start = (started: number[], ...flags: string[]) =>
    Promise.all(started.map((id) => cluster.start([id], ['--trail-dir', trailOf(id), ...flags])));
  const at = (id: number) => ['--endpoints', cluster.addresses[id - 1]!];

  const stores = [
    ['snapshots', [], 'snapshot-written'],
    ['a state file', ['--state-memory-bytes', '256KiB'], 'state-file-created'],
  ] as const;
  for (const [store, flags, event] of stores) {
    it(`have each write exactly once after kill -9 under load, with ${store}`, async () => {
      const all = ['--log-limit-bytes', '1MiB', ...flags];
      await start(ids, ...all);
      const clerk = new Clerk({ endpoints: cluster.addresses, timeoutMs: hangLimitMs });
      const load = { count: 0, isStopped: false };
      const writers = Array.from({ length: 16 }, async (_, writer) => {
        for (; !load.isStopped; load.count += 1) await clerk.put(`key/${writer}`, 'v'.repeat(1000));
      });
      try {
        for (let round = 0; round < 2; round += 1) {
          const target = load.count + 2500;
          await until('the clients write', hangLimitMs, () => load.count > target || undefined);
          if (round === 0)
            await until(
              `all log ${event}`,
              hangLimitMs,
              () => ids.every((id) => cluster.logOf(id).includes(event)) || undefined,
            );
          await cluster.kill();
          await start(ids, ...all);
        }
      } finally {
        load.isStopped = true;
        await Promise.all(writers).finally(() => clerk.close());
      }
      const records = [];
      for (const id of ids) {
        await history('key/0', '--limit', '1', ...at(id));
        // Only a member that was left behind can lack records.
        expect(
          expectEachOnce(trailOf(id), load.count + 1).filter((reason) => reason !== 'snapshot'),
        ).to.deep.equal([]);
        records.push(
          ...linesIn(trailOf(id), 'change')
            .filter((line) => 'keys' in line)
            .map((line) => JSON.stringify(line)),
        );
        expect(linesIn(trailOf(id), 'mark')).not.to.deep.equal([]);
      }
      expect(new Set(records).size).to.equal(load.count);
    });
  }

  it('fill the gaps of each other, and claim nothing where all have one', async () => {
    await start(ids);
    await cluster.client(1).put(put('key', 'old'));
    await sleep(5);
    const time = new Date().toISOString();
    await sleep(5);
    await cluster.client(1).put(put('key', 'new'));
    const lose = async (id: number) => {
      await cluster.kill([id]);
      await rm(trailOf(id), { recursive: true });
      await start([id], '--log-limit-bytes', '1MiB');
    };
    // Snapshots end the replay of the two writes.
    await cluster.kill();
    await start(ids, '--log-limit-bytes', '1MiB');
    await until('all have a snapshot', hangLimitMs, async () => {
      await cluster.client(1).put(put('filler', 'v'.repeat(500_000)));
      return ids.every((id) => cluster.logOf(id).includes('snapshot-written')) || undefined;
    });
    const authors = async () =>
      (await history('key', ...at(1))).changes.map(({ by }) => by?.address ?? 'unknown');
    await lose(1);
    await lose(2);
    expect(linesIn(trailOf(1), 'gap').map(({ reason }) => reason)).to.deep.equal(['start']);
    expect(await authors()).to.deep.equal(['127.0.0.1', '127.0.0.1']);
    expect((await runClient(['undo', 'key', '--to', time, ...at(1)])).stderr).to.include(
      'that time is revision 2',
    );
    await lose(3);
    expect(await authors()).to.deep.equal(['unknown', 'unknown']);
    expect((await runClient(['history', 'key', '--wide', ...at(1)])).stdout).to.match(
      / - +unknown .*"key"\n/,
    );
    expect((await runClient(['undo', 'key', '--to', time, ...at(1)])).stderr).to.include(
      'the trail has a gap',
    );
  });

  it('declare the loss and continue if their file is deleted or emptied, or their directory is removed', async () => {
    await start(ids);
    await cluster.client(1).put(put('key', 'lost'));
    for (const id of ids) await history('key', ...at(id));
    await rm(join(trailOf(1), 'trail-0000000001.jsonl'));
    await truncate(join(trailOf(2), 'trail-0000000001.jsonl'));
    await rm(trailOf(3), { recursive: true });
    await until(
      'all declare a gap',
      hangLimitMs,
      () => ids.every((id) => cluster.logOf(id).includes('trail-gap')) || undefined,
    );
    await cluster.client(1).put(put('key', 'kept'));
    for (const id of ids) {
      const { changes } = await history('key', ...at(id));
      expect(changes.map(({ by }) => by?.address)).to.deep.equal(['127.0.0.1', undefined]);
      expect(await readFile(join(trailOf(id), 'trail-0000000002.jsonl'), 'utf8')).to.match(
        /^.*"reason":"altered","fromSlot":0,"fromRevision":2,[^]*"revision":3,.*"key":"key"/,
      );
      expect(await (await fetch(`http://${cluster.addresses[id - 1]}/metrics`)).text()).to.include(
        'synod_trail_gaps_total{reason="altered"} 1',
      );
    }
  });

  it('do not keep a replica from serving if their directory is unusable, or is that of another', async () => {
    await writeFile(trailOf(1), '');
    // A new cluster serves only when all of its members have started.
    await start(ids);
    await cluster.kill([3]);
    await cluster.start([3], ['--trail-dir', trailOf(2)]);
    await cluster.client(1).put(put('key', 'value'));
    await cluster.client(3).range(range('key'));
    expect(cluster.logOf(3)).to.include('another replica writes its trail');
    expect(await (await fetch(`http://${cluster.addresses[0]}/metrics`)).text()).to.include(
      'synod_trail_failing 1',
    );
    const { stdout } = await runCommandLine(['status', '--endpoints', cluster.addresses.join()]);
    expect(stdout).to.include('the audit trail cannot be written').and.include('can tolerate one failure');
    await rm(trailOf(1));
    await until(
      'the trail is written',
      hangLimitMs,
      () => cluster.logOf(1).includes('trail-written') || undefined,
    );
    await until(
      'the trail has the write',
      hangLimitMs,
      () => linesIn(trailOf(1), 'change').some((line) => 'keys' in line) || undefined,
    );
    expect(expectEachOnce(trailOf(1), 2)).to.deep.equal([]);
  });
});
