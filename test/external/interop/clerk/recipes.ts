import { expect } from 'chai';
import { isDeepStrictEqual } from 'node:util';
import {
  ClerkError,
  type Change,
  type Comparison,
  type Entry,
  type ListOptions,
  type Namespace,
} from '../../../../src/client/index.js';
import { selectorFor } from '../../../../src/client/endpoints/connection-service.js';
import { Mirror } from '../../../../src/client/watches/mirror.js';
import type { RoundRobinSelector } from '../../../../src/client/endpoints/round-robin-selector.js';
import { realClock } from '../../../../src/nodejs/clock.js';
import { realRandom } from '../../../../src/nodejs/random.js';
import { Cancellation } from '../../../../src/runtime/cancellation.js';
import { newStoreClient } from '../../../../src/sim/store-client.js';
import { itWhenExhaustive } from '../../../support/exhaustive.js';
import { rejection } from '../../../support/rejection.js';
import { hangLimitMs, isExhaustive } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import type { ProductCluster } from './products.js';

async function listed(space: Namespace, ...call: Parameters<Namespace['list']>): Promise<Entry[]> {
  const entries: Entry[] = [];
  for await (const entry of space.list(...call)) entries.push(entry);
  return entries;
}

const keysOf = async (...call: Parameters<typeof listed>) =>
  (await listed(...call)).map(({ key }) => key).join('');
const fill = (space: Namespace, keys: string, value = 'v') =>
  space.transaction({ then: keys.split('').map((put) => ({ put, value })) });
const increment = (entry: Entry | undefined) => String(Number(entry?.value ?? 0) + 1);
const eventually = (what: string, holds: () => boolean | Promise<boolean>) =>
  until(what, hangLimitMs, async () => (await holds()) || undefined);
const nextOf = async <Item>(items: AsyncIterator<Item>) => (await items.next()).value as Item;

async function untilEqual(copy: Iterable<[string, Entry]>, space: Namespace): Promise<void> {
  const stored = new Map((await listed(space)).map((entry) => [entry.key, entry]));
  await eventually('the copy equals the store', () => isDeepStrictEqual(new Map(copy), stored));
}

/** Returns a map that follows a mirror by its changes alone. */
function replay(mirror: Mirror): Map<string, Entry> {
  const copy = new Map(mirror);
  void (async () => {
    for await (const change of mirror.changes()) {
      if (change.kind === 'put') copy.set(change.entry.key, change.entry);
      else copy.delete(change.key);
    }
  })();
  return copy;
}

export function describeRecipes(cluster: ProductCluster): void {
  describe('recipes', () => {
    let tests = 0;
    let prefix: string;
    let space: Namespace;
    const another = () => cluster.clerk().namespace(prefix);
    beforeEach(() => {
      tests += 1;
      prefix = `recipes/é${tests}/`;
      space = another();
    });

    it('reads one entry, counts, and lists in reverse and with a limit', async () => {
      const { revision } = await fill(space, 'abcde');
      await space.put('a', new Uint8Array([255]));
      expect(await space.entry('a')).to.deep.include({
        key: 'a',
        bytes: Buffer.of(255),
        createRevision: revision,
        version: 2,
      });
      expect((await space.entry('a', { revision }))?.value).to.equal('v');
      expect(await space.entry('z')).to.equal(undefined);
      expect([await space.count(), await space.count({ from: 'b', to: 'd' })]).to.deep.equal([5, 2]);
      const cases: [ListOptions, string][] = [
        [{ reverse: true }, 'edcba'],
        [{ reverse: true, limit: 3 }, 'edc'],
        [{ limit: 3 }, 'abc'],
        [{ limit: 9 }, 'abcde'],
        [{ limit: 0 }, ''],
      ];
      for (const [options, keys] of cases)
        for (const pageSize of [0, 2, 1000])
          expect(await keysOf(space, undefined, { ...options, pageSize })).to.equal(keys);
    });

    it('keeps a range within its prefix if it starts before it', async () => {
      await fill(space, 'abc');
      expect(await cluster.clerk().delete({ prefix: `${prefix}b`, from: prefix })).to.equal(1);
    });

    it('honours every field of a range and of a condition', async () => {
      for (const [space, start] of [
        [cluster.clerk(), prefix],
        [cluster.clerk().namespace(prefix), ''],
      ] as const) {
        for (let index = 0; index < 10; index += 1) await space.put(`${start}k${index}`, 'other');
        expect(await space.delete({ prefix: `${start}k`, from: `${start}k2`, to: `${start}k5` })).to.equal(3);
        expect(await space.count({ prefix: `${start}k1`, to: `${start}z` })).to.equal(1);
        expect(await space.count({ prefix: `${start}k`, to: `${start}a` })).to.equal(0);
        const key = `${start}k0`;
        const entry = (await space.entry(key))!;
        await space.put(key, 'other');
        const conditions = [
          { key, exists: true, value: 'me' },
          { key, value: 'other', revision: entry.revision },
          { key, exists: true, value: 'other' },
          entry,
        ];
        const results = await Promise.all(
          conditions.map((one) => space.transaction({ if: [one], then: [] })),
        );
        expect(results.map(({ succeeded }) => succeeded)).to.deep.equal([false, false, true, true]);
      }
    });

    it('compares with each operator', async () => {
      const created = await fill(space, 'k');
      const { revision } = await fill(space, 'k', 'm');
      const holding = async (condition: Comparison) => {
        const operators = ['=', '!=', '<', '>'] as const;
        const results = await Promise.all(
          operators.map((operator) => space.transaction({ if: [{ ...condition, operator }], then: [] })),
        );
        return operators.filter((_, index) => results[index]!.succeeded).join(' ');
      };
      expect(await holding({ key: 'k', value: 'n' })).to.equal('!= <');
      expect(await holding({ key: 'k', revision })).to.equal('=');
      expect(await holding({ key: 'k', createRevision: created.revision })).to.equal('=');
      expect(await holding({ key: 'k', version: 1 })).to.equal('!= >');
      expect(await holding({ key: 'missing', version: 0 })).to.equal('=');
      expect(await holding({ key: 'missing', value: '' })).to.equal('');
    });

    it('confines every call to its namespace', async () => {
      const inner = space.namespace('m');
      const lease = await inner.lease(600);
      const changes = await inner.watch({ prefix: '' });
      for (const key of ['a', 'z']) await space.put(key, 'outside', { leaseId: lease.id });
      await inner.put('1', 'in');
      await inner.append('1', 'side');
      await inner.put('2', 'leased', { leaseId: lease.id });
      expect([await inner.get('1'), await space.find('m1')]).to.deep.equal(['inside', 'inside']);
      expect(await nextOf(changes)).to.nested.include({ 'entry.key': '1' });
      expect(await nextOf(changes)).to.nested.include({ 'previous.key': '1' });
      expect((await inner.leases.find(lease.id)).keys).to.deep.equal(['2']);
      expect(await keysOf(inner, { from: '', to: '\0' })).to.equal('12');
      expect((await rejection(inner.put('', 'v'), ClerkError)).kind).to.equal('invalid');
      expect(await inner.delete({ from: '', to: '\0' })).to.equal(2);
      expect(await keysOf(space)).to.equal('az');
    });

    it('updates a key, keeps its lease, and writes nothing unless it is asked to', async () => {
      const lease = await space.lease(600);
      await space.put('n', '1', { leaseId: lease.id });
      const updated = await space.update('n', increment);
      expect(updated).to.include({ value: '2', leaseId: lease.id });
      expect(await space.update('n', () => undefined)).to.deep.equal(updated);
      await rejection(
        space.update('n', () => Promise.reject(new URIError())),
        URIError,
      );
      for (const call of [
        () => space.update('n', () => 3 as never),
        () => space.update(['n'], () => []),
        () => space.update(['n', 'n'], () => undefined),
      ])
        expect((await rejection(call(), ClerkError)).kind).to.equal('invalid');
      const endless = space.update('n', () => new Promise<string>(() => undefined), { timeoutMs: 50 });
      expect(await rejection(endless, ClerkError)).to.include({ kind: 'timed-out', outcome: 'not-executed' });
      expect(await space.entry('n')).to.deep.equal(updated);
      expect(await space.update('n', () => null)).to.equal(undefined);
      expect(await space.count()).to.equal(0);
    });

    it('repeats an update of several keys if one that it only read has changed', async () => {
      const [, copy] = await space.update(['source', 'copy'], async ([source]) => {
        if (source === undefined) await space.put('source', 'new');
        return [undefined, source?.value ?? 'stale'];
      });
      expect(copy).to.include({ value: 'new', version: 1 });
    });

    it('neither loses nor doubles 64 concurrent increments', async () => {
      const entries = await Promise.all(Array.from({ length: 64 }, () => space.update('n', increment)));
      expect(new Set(entries.map((entry) => entry?.value)).size).to.equal(64);
      expect(await space.get('n')).to.equal('64');
    });

    it('merges the changes of a mirror for a busy reader, and ends them with the mirror', async () => {
      await fill(space, 'a', 'first');
      const mirror = await space.mirror();
      const changes = mirror.changes();
      await fill(space, 'ab', 'second');
      await space.delete('b');
      const { revision } = await fill(space, 'a', 'third');
      await eventually('the mirror is current', () => mirror.revision >= revision);
      expect(await nextOf<Change>(changes)).to.nested.include({
        'previous.value': 'first',
        'entry.value': 'third',
      });
      const next = changes.next();
      await mirror[Symbol.asyncDispose]();
      expect([(await next).done, mirror.connected, mirror.size]).to.deep.equal([true, false, 1]);
    });

    it('mirrors keys that differ only in bytes that are not UTF-8', async () => {
      const binaryKeys = [Buffer.of(254), Buffer.of(255)];
      await space.transaction({ then: binaryKeys.map((binaryKey) => ({ put: '', binaryKey, value: '' })) });
      const mirror = await space.mirror();
      expect([...mirror.values()].map(({ binaryKey }) => binaryKey)).to.deep.equal(binaryKeys);
    });

    it('names the key that is in the way of a lock', async () => {
      await space.put('backup/state', 'running');
      let timeoutMs = 100;
      await eventually('a wait lasts long enough to see the key', async () => {
        timeoutMs *= 2;
        const { message } = await rejection(space.lock('backup', { timeoutMs }), ClerkError);
        return message.includes('the key "backup/state" holds; every key below "backup/"');
      });
    });

    it('loses a lock whose key is deleted, and revokes its lease', async () => {
      const lock = await space.lock('lock', { ttlSeconds: 600 });
      const { key, leaseId } = (await space.holder('lock'))!;
      await another().delete(key);
      await eventually('the lock is lost', () => lock.lost.aborted);
      await eventually('the lease is revoked', async () => !(await space.leases.list()).includes(leaseId!));
    });

    it('gives a free lock to one of those that try it, and leaves no request behind', async () => {
      const tried = await Promise.all([1, 2, 3].map(() => space.tryLock('lock')));
      const locks = tried.filter((lock) => lock !== undefined);
      expect([locks.length, await space.count()]).to.deep.equal([1, 1]);
      await locks[0]![Symbol.asyncDispose]();
      expect(await space.count()).to.equal(0);
    });

    it('observes the leaders of an election', async () => {
      const stop = new AbortController();
      const leaders = another().observe('e', { signal: stop.signal });
      expect(await leaders.next()).to.deep.equal({ done: false, value: undefined });
      const first = await space.elect('e', 'one');
      expect(await nextOf(leaders)).to.include({ value: 'one' });
      const next = nextOf(leaders);
      const second = space.elect('e', 'two');
      await eventually('the second candidate waits', async () => (await space.count()) === 2);
      await first.update('still one');
      expect(await next).to.include({ value: 'still one' });
      await first.release();
      expect(await nextOf(leaders)).to.include({ value: 'two' });
      await (await second).release();
      expect(await leaders.next()).to.deep.equal({ done: false, value: undefined });
      const last = leaders.next();
      stop.abort();
      expect((await last).done).to.equal(true);
    });

    itWhenExhaustive('serves serializable reads without a majority', async () => {
      const { members } = cluster;
      await fill(space, 'ab');
      const local = cluster.clerk({ endpoints: members.addresses.slice(0, 1) }).namespace(prefix);
      await local.count();
      for (const daemon of members.daemons.slice(1)) await daemon.stop();
      try {
        const options = { serializable: true };
        expect(await local.entry('a', options)).to.include({ value: 'v' });
        expect(await local.count(undefined, options)).to.equal(2);
        expect(await keysOf(local, undefined, { ...options, pageSize: 1 })).to.equal('ab');
      } finally {
        await members.start([1, 2]);
      }
    });
  });
}

/** The recipes while their connection or their member is lost. */
export function describeRecoveries(cluster: ProductCluster): void {
  describe('recipes in an outage', () => {
    let tests = 0;
    let prefix: string;
    let space: Namespace;
    const atLeader = async () => cluster.clerk({ endpoints: await cluster.leaderFirst() }).namespace(prefix);
    beforeEach(() => {
      tests += 1;
      prefix = `outages/é${tests}/`;
      space = cluster.clerk().namespace(prefix);
    });

    it('keeps 64 updates, a mirror and a lock correct while the leader is killed', async () => {
      const exposed = await atLeader();
      const mirror = await exposed.mirror();
      const copy = replay(mirror);
      const lock = await exposed.lock('lock', { ttlSeconds: 600 });
      const waiting = exposed.lock('lock', { ttlSeconds: 600 });
      let isKilled = false;
      const workers = Array.from({ length: 64 }, async (_, index) => {
        let acknowledged = 0;
        let unknown = 0;
        do {
          try {
            await exposed.update(['sum', `own/${index}`], (entries) => entries.map(increment));
            acknowledged += 1;
          } catch (error) {
            if (cluster.product === 'synod') throw error;
            expect(error).to.include({ outcome: 'unknown' });
            unknown += 1;
          }
        } while (!isKilled);
        return { acknowledged, unknown };
      });
      await eventually('the updates run', () => mirror.has('sum'));
      await cluster.killLeader(async () => {
        isKilled = true;
        await Promise.all(workers);
      });
      let sum = 0;
      for (const [index, { acknowledged, unknown }] of (await Promise.all(workers)).entries()) {
        const own = Number(await space.get(`own/${index}`));
        expect(own).to.be.within(acknowledged, acknowledged + unknown);
        sum += own;
      }
      expect(await space.get('sum')).to.equal(String(sum));
      expect(lock.lost.aborted).to.equal(false);
      await lock.release();
      expect((await waiting).fence).to.be.above(lock.fence);
      for (const each of [mirror, copy]) await untilEqual(each, space);
    });

    /** Opens a mirror at the leader, which cannot reconnect before `outage` has ended, and expects it to recover. */
    async function expectRecovery(outage: (mirror: Mirror) => Promise<void>): Promise<void> {
      const closing = new Cancellation();
      const selector = selectorFor({ endpoints: await cluster.leaderFirst() }, 1000, closing);
      let ended = Promise.resolve();
      // Every retry sleeps first, if only for 0 ms.
      const sleep: typeof realClock.sleep = (ms, signal) => ended.then(() => realClock.sleep(ms, signal));
      const store = newStoreClient(
        selector as RoundRobinSelector,
        { ...realClock, sleep },
        realRandom,
        closing,
      );
      try {
        const mirror = await Mirror.open(store.namespace(prefix), { prefix: '' }, { timeoutMs: hangLimitMs });
        const copy = replay(mirror);
        ended = outage(mirror);
        await ended;
        for (const each of [mirror, copy]) await untilEqual(each, space);
        await space.put('later', 'v');
        await untilEqual(mirror, space);
      } finally {
        closing.abort();
        selector.close();
      }
    }

    itWhenExhaustive('recovers a mirror whose missing changes are compacted', async () => {
      await fill(space, 'abc');
      await expectRecovery(async () => {
        await cluster.killLeader();
        await space.count();
        await space.delete('a');
        const { revision } = await fill(space, 'bd', 'new');
        await cluster.etcdctl('compact', String(revision));
      });
    });

    for (const catchesUp of isExhaustive ? [false, true] : [true]) {
      it(`recovers a mirror after a restore${catchesUp ? ' whose revisions have caught up' : ''}`, async () => {
        await fill(space, 'abc');
        const restore = await cluster.backUp();
        await fill(space, 'ad', 'lost');
        await space.delete('b');
        await expectRecovery(async (mirror) => {
          await restore(...(catchesUp ? ['--bump-revision', '0'] : []));
          // The restore ends the sessions. A write whose first attempt times out could then not be repeated safely.
          space = cluster.clerk().namespace(prefix);
          if (!catchesUp) return;
          await space.count();
          await fill(space, 'a', 'same revision');
          expect((await fill(space, 'e')).revision).to.equal(mirror.revision);
        });
      });
    }
  });
}
