import { expect } from 'chai';
import { KVService } from '../../gen/etcdserverpb/rpc.js';
import { UsageServiceService as usage } from '../../gen/synod/usage/v1/usage.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { failure, put, range } from '../api/etcd/etcd-client.js';
import { etcdAt, eventually, withGroups } from '../api/shards/three-groups.js';
import { Groups } from '../support/groups.js';
import { runClient } from '../support/run-client.js';
import { callAt, enableAuth, loggedIn } from '../support/users.js';

interface Row {
  readonly prefix: string;
  readonly client: string;
  readonly dominantKey?: { readonly key: string };
  readonly keys: number;
  readonly bytes: number;
  readonly historyBytes: number;
  readonly readsPerSecond: number;
  readonly writesPerSecond: number;
  readonly bytesPerSecond: number;
}

async function synod(groups: Groups, ...words: string[]) {
  const { exitCode, stdout, stderr } = await runClient([...words, '--endpoints', groups.endpoints(1)[0]!]);
  expect(exitCode, stderr).to.equal(0);
  return stdout + stderr;
}

const json = async (groups: Groups, ...words: string[]) =>
  JSON.parse(await synod(groups, ...words, '--json')) as Record<'prefixes' | 'clients', Row[]> & {
    total: Row;
  };

/** Returns the first sample that has seen all of some calls, which are repeated meanwhile. */
async function sampled(
  groups: Groups,
  calls: readonly (() => Promise<unknown>)[],
  prefixCount: number,
  ...words: string[]
) {
  let isOver = false;
  const loops = calls.map(async (call) => {
    while (!isOver) await call();
  });
  let sample = await json(groups, 'top', '--count', '1', ...words);
  await eventually('a sample has all prefixes', async () => {
    if (sample.prefixes.length < prefixCount) sample = await json(groups, 'top', '--count', '1', ...words);
    return sample.prefixes.length >= prefixCount;
  }).finally(() => (isOver = true));
  await Promise.all(loops);
  return sample;
}

describe('synod du and synod top', () => {
  it('add up the keys and their history in all groups, and name a group that is down', () =>
    withGroups(async (groups, at) => {
      await groups.move('t/b/', 3);
      for (const [key, bytes] of [
        ['t/a/1', 1000],
        ['t/a/1', 100],
        ['t/b/x/1', 500],
        ['flat', 6],
        ['\u001b[2J/k', 1],
      ] as const)
        await at(1).put(put(key, 'x'.repeat(bytes)));
      expect(await json(groups, 'du')).to.deep.include({
        total: { keys: 4, bytes: 629, historyBytes: 1005 },
      });
      expect((await json(groups, 'du', 't/')).prefixes).to.deep.equal([
        { prefix: 't/a/', keys: 1, bytes: 105, historyBytes: 1005 },
        { prefix: 't/b/', keys: 1, bytes: 507, historyBytes: 0 },
      ]);
      expect(await synod(groups, 'du', '--depth', '3')).to.equal(
        [
          'KEYS  BYTES  HISTORY  PREFIX',
          '   1   105B    1005B  "t/a/"',
          '   1   507B       0B  "t/b/x/"',
          '   1    10B       0B  ""',
          '   1     7B       0B  "\\u001b[2J/"',
          '   4   629B    1005B  total\n',
        ].join('\n'),
      );
      expect(await synod(groups, 'du', '--limit', '1')).to.include('total, with smaller prefixes');
      await groups.stop(3);
      const first = ['--endpoints', groups.endpoints(1)[0]!];
      const { stdout, stderr, exitCode } = await runClient(['du', ...first]);
      expect(stdout + stderr).to.match(/3 +122B +1005B +total\n.*group 3 does not respond/);
      expect([exitCode, (await runClient(['du', '--json', ...first])).exitCode]).to.deep.equal([2, 2]);
    }));

  it('name a key that dominates its folder', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      await groups.allow('t/');
      await groups.join(2);
      await groups.move('t/a/', 2);
      const client = etcdAt(groups)(1);
      for (const folder of ['t/a/', 't/b/'])
        await Promise.all(
          Array.from({ length: 200 }, (_, index) => client.put(put(`${folder}${index}`, 'x'))),
        );
      for (let round = 0; round < 10; round += 1) await client.put(put('t/a/150x', 'x'.repeat(1016)));
      expect((await json(groups, 'du', 't/')).prefixes.map(({ dominantKey }) => dominantKey)).to.deep.equal([
        { key: 't/a/150x', bytes: 1024, historyBytes: 9216 },
        undefined,
      ]);
      expect(await synod(groups, 'du', 't/')).to.match(/"t\/a\/"\n +1KiB +9KiB +of which key "t\/a\/150x"\n/);
      const { prefixes } = await sampled(groups, [() => client.put(put('t/b/7', ''))], 1);
      expect(prefixes[0]!.dominantKey?.key).to.equal('t/b/7');
    }));

  it('count the requests at every replica of every group once', () =>
    Groups.with({ groups: 2, replicas: 2 }, async (groups) => {
      await groups.allow('t/');
      await groups.join(2);
      await groups.move('t/a/', 2);
      const [follower, other] = [groups.clerk(), etcdAt(groups)(2)];
      await other.put(put('large/1', 'x'.repeat(100_000)));
      const own = etcdAt(groups)(1);
      await own.put(put('long/1', 'x'.repeat(20_000)));
      const calls = [
        () => follower.put('t/a/1', ''),
        () => other.put(put('plain/1', '')),
        () => follower.get('large/1'),
        () => own.range(range('long/1')),
      ];
      const { prefixes, clients, total } = await sampled(groups, calls, 4, '--depth', '2');
      const of = (name: string) => prefixes.find(({ prefix }) => prefix === name)!;
      expect([
        of('t/a/').readsPerSecond,
        of('plain/').readsPerSecond,
        of('large/').writesPerSecond,
      ]).to.deep.equal([0, 0, 0]);
      expect(prefixes.slice(0, 2).map(({ prefix }) => prefix)).to.have.members(['large/', 'long/']);
      expect(of('long/').bytesPerSecond / of('long/').readsPerSecond).to.be.within(10_000, 40_000);
      expect(of('large/').bytesPerSecond / of('large/').readsPerSecond).to.be.within(50_000, 200_000);
      expect(clients).to.deep.equal([{ ...total, client: '127.0.0.1' }]);
      await groups.stop(2, groups.replicas(2).slice(1));
      expect(await synod(groups, 'top', '--count', '1')).to.match(
        /WRITES\/S[^]*The requests at 127.0.0.1:\d+ are missing/,
      );
    }));

  it('show a user only the keys that it may read, and no other client', () =>
    Groups.with({ groups: 2, optionsOf: () => ({ bcryptCost: 4 }) }, async (groups) => {
      await groups.allow('');
      await groups.join(2);
      await groups.move('s', 2);
      const [first, second] = groups.numbers.map((group) => groups.endpoints(group)[0]!) as [string, string];
      await enableAuth(callAt(first));
      const [root, shop] = [await loggedIn(second, 'root'), await loggedIn(first, 'shop')];
      const write = () => Promise.all(['secret/1', 'shop/1'].map((key) => root(KVService.put, put(key, ''))));
      await write();
      const request = { prefix: Buffer.alloc(0), depth: 0, limit: 0 };
      const { prefixes, total } = await shop(usage.space, request);
      expect([prefixes.map(({ prefix }) => String(prefix)), total!.keys]).to.deep.equal([['shop/'], 1]);
      let isOver = false;
      const samples = Promise.all([shop(usage.traffic, request), root(usage.traffic, request)]).finally(
        () => (isOver = true),
      );
      await eventually('the samples arrive', () =>
        Promise.all([write(), shop(KVService.put, put('shop/2', ''))]).then(() => isOver),
      );
      const names = (await samples).map((sample) =>
        [...sample.prefixes, ...sample.clients].map(({ name }) => String(name)).sort(),
      );
      expect(names).to.deep.equal([
        ['shop/', 'shop@127.0.0.1'],
        ['root@127.0.0.1', 'secret/', 'shop/', 'shop@127.0.0.1'],
      ]);
      expect(await failure(callAt(second)(usage.space, request))).to.match(/^UNAUTHENTICATED/);
    }));

  it('name the three largest prefixes in the log line of NOSPACE', () => {
    const lines: object[] = [];
    const logger = {
      ...silentLogger,
      warn: (_event: string, _text: string, fields: object = {}) => lines.push(fields),
    };
    return Groups.with({ groups: 1, optionsOf: () => ({ quotaBytes: 2 ** 20, logger }) }, async (groups) => {
      const client = etcdAt(groups)(1);
      await eventually(
        'the quota is in the log',
        async () => (await client.status({})).dbSizeQuota === 2n ** 20n,
      );
      for (const [index, name] of ['a', 'b', 'c', 'd', 'e'].entries())
        await failure(client.put(put(`${name}/1`, 'x'.repeat(102_000 * (index + 1)))));
      await eventually('the alarm is logged', () => lines.some((fields) => 'largestPrefixes' in fields));
      expect(lines.at(-1)).to.include({ largestPrefixes: '"d/" 399 KiB, "c/" 299 KiB, "b/" 200 KiB' });
    });
  });
});
