import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { mock } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { AuthService, KVService, MaintenanceService } from '../../gen/etcdserverpb/rpc.js';
import { TrailServiceService } from '../../gen/synod/trail/v1/trail.js';
import { OptionsError, startReplica } from '../../src/server/index.js';
import { EtcdClient, failure, put, puts, range, remove, txn } from '../api/etcd/etcd-client.js';
import { archivedThrough } from '../backup/archive/archived-cluster.js';
import { FakeTerminal, runCommandLine } from '../cli/fake-terminal.js';
import { flaggedCluster, type FlaggedCluster } from '../system/processes/flagged-cluster.js';
import { Groups } from '../support/groups.js';
import { rejection } from '../support/rejection.js';
import { runClient } from '../support/run-client.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { callAt, enableAuth, loggedIn, passwordOf, tokenOf } from '../support/users.js';
import { history, linesIn, synod } from './recorded.js';

/** A time between the previous change and the next. */
async function moment(): Promise<string> {
  await sleep(5);
  const time = new Date().toISOString();
  await sleep(5);
  return time;
}

function loginFlags(directory: string, name: string): string[] {
  const file = join(directory, `${name}.password`);
  writeFileSync(file, passwordOf(name));
  return ['--user', name, '--password-file', file];
}

describe('a cluster in which only replica 1 has a trail', () => {
  let cluster: FlaggedCluster;
  let directory: string;
  let at: string[];
  const revision = async () => (await cluster.client(3).range(range('any'))).header!.revision;
  const compact = async () => {
    await cluster.client(3).put(put('other', ''));
    await cluster.client(3).compact({ revision: await revision(), physical: true });
  };

  before(async () => {
    cluster = await flaggedCluster(['--bcrypt-cost', '4']);
    directory = join(cluster.path, 'trail');
    at = ['--endpoints', cluster.addresses[2]!];
    await Promise.all([
      cluster.start([1], ['--trail-dir', directory, '--bcrypt-cost', '4']),
      cluster.start([2, 3]),
    ]);
  });
  after(() => cluster.close());

  it('undoes to a time without an archive, until that revision is compacted', async () => {
    await synod('put', 'undo/a', 'good', ...at);
    const time = await moment();
    await synod('del', 'undo/a', ...at);
    await synod('undo', 'undo/', '--to', time, '--yes', ...at);
    expect(await synod('get', 'undo/a', ...at)).to.match(/^good\n?$/);
    expect((await runClient(['undo', 'undo/', '--to', '2999-01-01 00:00', ...at])).stderr).to.include(
      'in the future',
    );
    await compact();
    expect((await runClient(['undo', 'undo/', '--to', time, ...at])).stderr).to.include('is compacted');
  });

  it('refuses a time if the clock of the trail is behind that of the command', async () => {
    const now = Date.now;
    const clock = mock.method(Date, 'now', () => now() + 60_000);
    const { exitCode, stderr } = await runClient(['undo', 'undo/', '--to', '2m ago', ...at]).finally(() =>
      clock.mock.restore(),
    );
    expect([exitCode, stderr.includes('differs from that of this machine')], stderr).to.deep.equal([3, true]);
  });

  it('names the revision before a change if the time of an undo is exactly that of the change', async () => {
    await synod('put', 'exact/a', 'good', ...at);
    const earlier = await moment();
    await synod('del', 'exact/a', ...at);
    const [deletion] = (await history('exact/a', ...at)).changes;
    const undo = (to: string) => runClient(['undo', 'exact/', '--to', to, ...at]);
    const { stderr } = await undo(deletion!.time!);
    expect(stderr).to.include(`are kept; to undo them too, use --to ${deletion!.revision - 1}\n`);
    expect((await undo(`${deletion!.revision - 1}`)).stdout).to.include('restore "exact/a"');
    expect((await undo(earlier)).stderr).not.to.include('are kept');
  });

  it('shows the time and the author of compacted changes, in a pipe only on request, so that the key stays last for scripts', async () => {
    const client = cluster.client(2);
    const { ID } = await client.leaseGrant({ ID: 0x694dn, TTL: 1n });
    const beforeMs = Date.now();
    await client.put(put('config/a', 'twelve bytes', { lease: ID }));
    await until(
      'the lease expires',
      hangLimitMs,
      async () => (await client.range(range('config/a'))).count === 0n || undefined,
    );
    await compact();
    const { changes, gaps } = await history('config/', '--prefix', ...at);
    expect(gaps).to.deep.equal([]);
    expect(Date.parse(changes[1]!.time!)).to.be.within(beforeMs, Date.now());
    const cells = (text: string) =>
      text
        .trimEnd()
        .split('\n')
        .map((line) =>
          line
            .replace(/^\d+/, 'N')
            .replace(/\d{4}-\S+ \S+/, 'T')
            .split(/ {2,}/),
        );
    expect(cells(await synod('history', 'config/a', ...at))).to.deep.equal([
      ['REVISION', 'KIND', 'SIZE', 'KEY'],
      ['N', 'delete', '-', '"config/a"'],
      ['N', 'create', '12B', '"config/a"'],
    ]);
    expect(cells(await synod('history', 'config/a', '--wide', ...at))).to.deep.equal([
      ['REVISION', 'TIME', 'BY', 'KIND', 'SIZE', 'KEY'],
      ['N', 'T', 'expiry of lease 694d', 'delete', '-', '"config/a"'],
      ['N', 'T', '127.0.0.1', 'create', '12B', '"config/a"'],
    ]);
    const { stdout } = await runClient(
      ['history', 'config/a', ...at],
      Object.assign(new FakeTerminal(), { isOutputTerminal: true }),
    );
    expect(cells(stdout)[0]).to.deep.equal(['REVISION', 'TIME', 'BY', 'KIND', 'SIZE', 'KEY']);
  });

  it('takes the keys of a very large change from the store, and its range once that is compacted', async () => {
    for (let start = 0; start < 10_100; start += 100) {
      const keys = Array.from({ length: 100 }, (_, index) => `many/${start + index}`);
      await cluster.client(1).txn(
        txn(
          [],
          keys.map((key) => puts(key, '')),
        ),
      );
    }
    await cluster.client(1).deleteRange(remove('many/', 'many0'));
    const shown = async (...words: string[]) =>
      (await history(...words, ...at)).changes.map(
        ({ kind, key, keys, by }) => `${kind} ${keys} ${key} ${by?.address}`,
      );
    expect(await shown('many/5')).to.deep.equal(['delete 1 many/5 127.0.0.1', 'create 1 many/5 127.0.0.1']);
    expect(await shown('many/5x')).to.deep.equal([]);
    await compact();
    expect(await shown('many/', '--prefix', '--limit', '2')).to.deep.equal([
      'delete 10100 many/ 127.0.0.1',
      'create 1 many/10099 127.0.0.1',
    ]);
    expect((await history('many/', '--prefix', '--limit', '2500', ...at)).changes).to.have.length(2500);
  });

  it('finds the beginning of a mass deletion that has more keys than it reads from the trail', async () => {
    const client = cluster.client(1);
    const prefixes = Array.from({ length: 11 }, (_, index) => `mass/${index}/`);
    for (const prefix of prefixes) {
      const fill = (start: number) =>
        Array.from({ length: 125 }, (_, index) => puts(`${prefix}${125 * start + index}`, ''));
      await Promise.all(Array.from({ length: 80 }, (_, start) => client.txn(txn([], fill(start)))));
    }
    const first = Number(await revision()) + 1;
    for (const prefix of prefixes) await client.deleteRange(remove(prefix, `${prefix}~`));
    const { changes } = await history('mass/', '--prefix', '--limit', '3', ...at);
    const deletions = changes.filter(({ kind }) => kind === 'delete');
    expect(deletions.at(-1)?.revision).to.equal(first);
    expect(deletions.reduce((sum, { keys }) => sum + keys, 0)).to.equal(110_000);
  });

  it('does not pad all lines to the length of one long key', async () => {
    await cluster.client(1).put(put(`long/${'k'.repeat(100_000)}`, ''));
    await cluster.client(1).put(put('long/short', ''));
    const [, short] = (await synod('history', 'long/', '--prefix', ...at)).split('\n');
    expect(short).to.have.length.below(100);
  });

  describe('with authentication', () => {
    const as = (name: string) => [...at, ...loginFlags(cluster.path, name)];
    before(() => enableAuth(callAt(cluster.addresses[0]!)));

    it('names the user of a call and of the gateway, regardless of their headers, and shows authors only to root', async () => {
      const address = cluster.addresses[1]!;
      const token = await tokenOf(callAt(address), 'shop');
      const claims = { 'x-forwarded-for': '192.0.2.9', forwarded: 'for=192.0.2.9', user: 'root' };
      const client = new EtcdClient(address, { token, ...claims });
      await client.put(put('shop/grpc', 'v')).finally(() => client.close());
      const body = JSON.stringify({ key: btoa('shop/json'), value: btoa('v') });
      await fetch(`http://${address}/v3/kv/put`, {
        method: 'POST',
        body,
        headers: { authorization: token, ...claims },
      });
      const root = await loggedIn(address, 'root');
      await root(KVService.put, put('shop/root', 'v'));
      await root(KVService.put, put('private', 'v'));

      const { changes } = await history('', '--prefix', '--by', 'shop', ...as('root'));
      expect(changes.map(({ key, by }) => `${key} ${by?.user}@${by?.address}`)).to.deep.equal([
        'shop/json shop@127.0.0.1',
        'shop/grpc shop@127.0.0.1',
      ]);
      const own = await history('shop/', '--prefix', ...as('shop'));
      expect(own.changes.map(({ by, time }) => [by, typeof time])).to.deep.equal(
        Array(3).fill([null, 'string']),
      );
      expect(
        (await runClient(['history', 'shop/', '--prefix', '--by', 'root', ...as('shop')])).stderr,
      ).to.include('may not see the authors');
      const everything = {
        key: Buffer.alloc(0),
        isPrefix: true,
        revisions: { fromRevision: 0, toRevision: 2 ** 40 },
        limit: 0,
      };
      const visible = await callAt(address, token)(TrailServiceService.listChanges, everything);
      expect(visible.changes.flatMap(({ keys }) => keys.map(({ key }) => key.toString()))).to.deep.equal([
        'shop/root',
        'shop/json',
        'shop/grpc',
      ]);
      expect(visible.changes.flatMap(({ author, range }) => author ?? range ?? [])).to.deep.equal([]);
    });

    it('records refusals, failed logins, downloads and changes of members, without a password or a token', async () => {
      const address = cluster.addresses[0]!;
      const [shopToken, rootToken] = [
        await tokenOf(callAt(address), 'shop'),
        await tokenOf(callAt(address), 'root'),
      ];
      const [shop, root] = [
        new EtcdClient(address, { token: shopToken }),
        new EtcdClient(address, { token: rootToken }),
      ];
      try {
        await failure(shop.put(put('private', 'v')));
        await failure(shop.defragment({}));
        const watch = shop.watch().on('error', () => undefined);
        const create = {
          key: Buffer.from('private'),
          rangeEnd: Buffer.alloc(0),
          startRevision: 0n,
          progressNotify: false,
          filters: [],
          prevKv: false,
          watchId: 0n,
          fragment: false,
        };
        watch.write({ requestUnion: { $case: 'createRequest', value: create } });
        await new Promise((resolve) => watch.once('data', resolve));
        watch.cancel();
        await failure(callAt(address, 'guessed-token')(KVService.range, range('private')));
        await failure(
          callAt(address)(AuthService.authenticate, { name: 'root', password: 'guessed-password' }),
        );
        await failure(callAt(address)(AuthService.authenticate, { name: 'guessed-password', password: '' }));
        await shop.range(range('shop/grpc'));
        for await (const part of root.stream(MaintenanceService.snapshot, {}))
          expect(part.blob).not.to.equal(undefined);
        await root.memberAdd({ peerURLs: ['http://127.0.0.1:1'], isLearner: true });
      } finally {
        shop.close();
        root.close();
      }
      await history('private', ...as('root'));
      const events = linesIn(directory, 'refusal', 'failed-login', 'download');
      expect(
        events.map(({ type, user, name, method }) => [
          type,
          user ?? name,
          String(method).replace(/.*\//, ''),
        ]),
      ).to.deep.equal([
        ['refusal', 'shop', 'Put'],
        ['refusal', 'shop', 'Defragment'],
        ['refusal', 'shop', 'Watch'],
        ['refusal', undefined, 'Range'],
        ['failed-login', 'root', 'Authenticate'],
        ['failed-login', undefined, 'Authenticate'],
        ['download', 'root', 'Snapshot'],
      ]);
      const changes = linesIn(directory, 'change');
      expect(changes.at(-1)).to.include({
        operation: 'announce-member',
        user: 'root',
        peerAddress: '127.0.0.1:1',
      });
      const text = JSON.stringify([events, changes]);
      for (const secret of ['guessed', 'secret-of', '$2', shopToken, rootToken])
        expect(text).not.to.include(secret);
    });

    it('claims no time and no author while the member with the trail is down', async () => {
      await cluster.kill([1]);
      await until('the others serve', hangLimitMs, () =>
        tokenOf(callAt(cluster.addresses[2]!), 'root').catch(() => undefined),
      );
      const { changes } = await history('private', ...as('root'));
      expect(changes.map(({ time, by }) => [time, by])).to.deep.equal([[null, undefined]]);
      expect((await runClient(['history', 'private', '--by', 'root', ...as('root')])).stderr).to.include(
        '--by needs',
      );
    });
  });
});

describe('a replica with a trail and an archive', () => {
  it('shows times with --archive at which the archive has the change, and hints at the time before', async () => {
    let path = '';
    const prepare = (directory: string) => Promise.resolve(void (path = directory));
    const optionsOf = () => ({
      trail: { directory: join(path, 'trail') },
      backups: { directory: join(path, 'backups'), archive: true },
    });
    await Groups.with({ groups: 1, prepare, optionsOf }, async (groups) => {
      const archive = join(path, 'backups');
      const at = ['--archive', archive, '--endpoints', groups.endpoints(1).join()];
      const call = callAt(groups.endpoints(1)[0]!);
      await archivedThrough(archive, 1);
      await archivedThrough(archive, (await call(KVService.put, put('a', '1'))).header!.revision);
      await archivedThrough(archive, (await call(KVService.deleteRange, remove('a'))).header!.revision);
      const [deletion] = (await history('a', ...at)).changes;
      const { stderr } = await runClient(['undo', 'a', '--to', deletion!.time!, ...at]);
      expect(stderr).to.include(`that time is revision ${deletion!.revision},`);
      const earlier = /to undo them too, use --to '(.*)'/.exec(stderr)![1]!;
      expect(await synod('undo', 'a', '--to', earlier, ...at)).to.include('restore "a"');
    });
  });
});

describe('the trails of several groups', () => {
  it('name the real caller of a relayed write once, also after its key has moved and its history is compacted', async () => {
    let path = '';
    const prepare = (directory: string) => Promise.resolve(void (path = directory));
    const optionsOf = (group: number) => ({
      trail: { directory: join(path, `trail-${group}`) },
      bcryptCost: 4,
    });
    await Groups.with({ groups: 2, prepare, optionsOf }, async (groups) => {
      await groups.join(2);
      await groups.allow('');
      const [first, second] = [groups.endpoints(1)[0]!, groups.endpoints(2)[0]!];
      await groups.move('shop/', 1);
      await callAt(second)(KVService.put, put('shop/a', '1'));
      await groups.move('shop/', 2);
      await enableAuth(callAt(first));
      await (
        await loggedIn(first, 'shop')
      )(KVService.put, put('shop/a', '2'));
      const at = ['--endpoints', first, ...loginFlags(path, 'root')];
      const authors = async () =>
        (await history('shop/a', ...at)).changes.map(({ by }) => `${by?.user}@${by?.address}`);
      expect(await authors()).to.deep.equal(['shop@127.0.0.1', 'null@127.0.0.1']);
      const root = await loggedIn(first, 'root');
      await root(KVService.put, put('shop/b', ''));
      const { header } = await root(KVService.put, put('shop/b', ''));
      await root(KVService.compact, { revision: header!.revision, physical: true });
      expect(await authors()).to.deep.equal(['shop@127.0.0.1', 'null@127.0.0.1']);
      expect((await runClient(['undo', 'shop/', '--to', '1s ago', ...at])).stderr).to.include(
        'with shards, a time needs the archive',
      );
    });
  });
});

describe('the flags of the trail', () => {
  const serve = ['serve', '--id', '1', '--peers', '1=127.0.0.1:1'];
  const mistakes: [string[], string][] = [
    [[...serve, '--in-memory', '--trail-dir', 'trail'], '--in-memory'],
    [['serve', '--engine', 'primary-backup', '--trail-dir', 'trail'], 'it has no audit trail'],
    [[...serve, '--trail-max-age', '30d'], '--trail-dir'],
    [[...serve, '--trail-dir', 'trail', '--trail-max-bytes', '1000'], '--trail-max-bytes'],
    [[...serve, '--data-dir', 'same', '--trail-dir', 'same/'], 'a directory of its own'],
    [['etcd', '--trail-max-bytes', '2MiB'], 'require --trail-dir'],
  ];
  for (const [words, message] of mistakes) {
    it(`are refused in ${words.join(' ')}`, async () => {
      const { exitCode, stderr } = await runCommandLine(words);
      expect([exitCode, stderr.includes(message)], stderr).to.deep.equal([64, true]);
    });
  }

  it('are refused by the library for a replica in memory', async () => {
    await rejection(startReplica({ trail: { directory: 'trail' } }), OptionsError);
  });
});

describe('a cluster whose archiving replica has a wrong clock', () => {
  interface Setting {
    readonly shiftMs: number;
    /** Replica 1 archives. */
    readonly shifted: readonly number[];
    readonly hasTrail?: boolean;
  }
  type Run = (...words: string[]) => ReturnType<typeof runClient>;

  /** Calls the body with a time at which the key `a` was good. It is bad now. */
  async function afterMistake(
    { shiftMs, shifted, hasTrail = false }: Setting,
    body: (time: string, run: Run) => Promise<void>,
  ): Promise<void> {
    const environment: Record<string, string> = {};
    const cluster = await flaggedCluster([], environment);
    try {
      const archive = join(cluster.path, 'backups');
      const shift = `const { now } = Date; Date.now = () => now() + ${shiftMs};`;
      const flags = [
        ['--backup-dir', archive, '--backup-archive'],
        hasTrail ? ['--trail-dir', join(cluster.path, 'trail')] : [],
      ];
      environment['NODE_OPTIONS'] = `--import=data:text/javascript,${encodeURIComponent(shift)}`;
      for (const id of shifted) await cluster.launch(id, flags[id - 1] ?? []);
      delete environment['NODE_OPTIONS'];
      const others = [2, 3].filter((id) => !shifted.includes(id));
      await Promise.all(others.map((id) => cluster.start([id], flags[id - 1] ?? [])));
      const write = (value: string) => cluster.client(2).put(put('a', value));
      await archivedThrough(archive, (await write('first')).header!.revision);
      await sleep(Math.max(0, shiftMs));
      await write('good');
      await sleep(2000);
      const time = await moment();
      await sleep(2000);
      await write('bad');
      await cluster.client(2).put(put('b', ''));
      await body(time, (...words) =>
        until('the archive has that time', hangLimitMs, async () => {
          const result = await runClient([
            ...words,
            '--archive',
            archive,
            '--endpoints',
            cluster.addresses[1]!,
          ]);
          return result.stderr.includes('does not cover') ? undefined : result;
        }),
      );
    } finally {
      await cluster.close();
    }
  }

  for (const shiftMs of [-4000, 4000])
    it(`refuses a time if the archive is ${shiftMs} ms from the trail`, () =>
      afterMistake({ shiftMs, shifted: [1, 3], hasTrail: true }, async (time, run) => {
        const { exitCode, stderr } = await run('undo', 'a', '--to', time, '--yes');
        expect([exitCode, stderr.includes('the archive and the trail')], stderr).to.deep.equal([3, true]);
      }));

  it('goes by the time of the majority, if only that clock is behind', () =>
    afterMistake({ shiftMs: -5000, shifted: [1] }, async (time, run) => {
      expect(await run('get', 'a', '--at', time)).to.include({ exitCode: 0, stdout: 'good\n' });
      expect((await run('undo', 'a', '--to', time, '--yes')).stdout).to.include('1 key reverted');
    }));

  it('refuses a time without a trail, if most clocks are behind that of the command', () =>
    afterMistake({ shiftMs: -5000, shifted: [1, 3] }, async (time, run) => {
      const results = await Promise.all([
        run('get', 'a', '--at', time),
        run('undo', 'a', '--to', time, '--yes'),
      ]);
      expect(results.map(({ exitCode, stdout }) => `${exitCode} ${stdout}`)).to.deep.equal(['3 ', '3 ']);
      for (const { stderr } of results) expect(stderr).to.match(/archive is about \d+ s behind/);
    }));
});
