import { expect } from 'chai';
import { ClerkError, type Change, type Clerk } from '../../../../src/client/index.js';
import { chainHash } from '../../../../src/state/texts/fnv.js';
import { itWhenExhaustive } from '../../../support/exhaustive.js';
import { rejection } from '../../../support/rejection.js';
import { hangLimitMs, isExhaustive } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import type { ProductCluster } from './products.js';

const numbers = (count: number): number[] => [...Array(count).keys()];
const reasonOf = async (call: Promise<unknown>) => (await rejection(call, ClerkError)).reason;
const revisionOf = async (clerk: Clerk) => (await clerk.transaction({ then: [{ get: 'any' }] })).revision;

/** The values that a watch reports before the first deletion. */
async function valuesOf(changes: AsyncIterable<Change>): Promise<string[]> {
  const values: string[] = [];
  for await (const change of changes) {
    if (change.kind === 'delete') break;
    values.push(change.entry.value);
  }
  return values;
}

export function describeCalls(cluster: ProductCluster): void {
  it('gets, puts, appends and hashes', async () => {
    const clerk = cluster.clerk();
    expect([await clerk.get('text'), await clerk.find('text')]).to.deep.equal(['', undefined]);
    await clerk.put('text', '\ufeffä');
    await clerk.append('text', 'b');
    expect(await clerk.get('text')).to.equal('\ufeffäb');
    expect(await clerk.putHash('text', 'c')).to.equal('\ufeffäb');
    expect(await clerk.get('text')).to.equal(chainHash('\ufeffäb', 'c'));
    expect(await clerk.compareAndSet('text', 'other', 'd')).to.equal(false);
    expect(await clerk.delete('text')).to.equal(1);
  });

  it('keeps each concurrent append of two clerks', async () => {
    const clerks = [cluster.clerk(), cluster.clerk()];
    await Promise.all(numbers(32).map((index) => clerks[index % 2]!.append('shared', ` ${index}`)));
    expect((await clerks[0]!.get('shared')).trim().split(' ').map(Number)).to.have.members(numbers(32));
  });

  it('grants, renews and revokes leases', async () => {
    const clerk = cluster.clerk();
    const lease = await clerk.lease(600);
    await clerk.put('leased', 'v', { leaseId: lease.id });
    await clerk.put('leased', 'text');
    await clerk.put('leased', Buffer.from('bytes'));
    await clerk.append('leased', '!');
    expect(await clerk.compareAndSet('leased', 'bytes!', 'set')).to.equal(true);
    expect(await clerk.putHash('leased', 'x')).to.equal('set');
    expect(await clerk.entry('leased')).to.include({ leaseId: lease.id, version: 6 });
    expect(await clerk.leases.renew(lease.id)).to.equal(600);
    expect(await clerk.leases.list()).to.include(lease.id);
    await clerk.leases.revoke(lease.id);
    expect(await clerk.find('leased')).to.equal(undefined);
    await lease.end();
  });

  it('gives the reason for a rejection', async () => {
    const clerk = cluster.clerk();
    await clerk.put('reasons', 'x'.repeat(2 ** 20));
    expect(await reasonOf(clerk.append('reasons', 'x'))).to.equal('VALUE_LIMIT');
    await clerk.put('reasons', Uint8Array.of(0xff));
    expect(await reasonOf(clerk.get('reasons'))).to.equal('NOT_TEXT');
    expect(await reasonOf(clerk.put('reasons', 'v', { leaseId: '7' }))).to.equal('LEASE_NOT_FOUND');
    expect(await reasonOf(clerk.list('reasons', { revision: 2 ** 40 }).next())).to.equal(
      'REVISION_IN_FUTURE',
    );
    await cluster.etcdctl('compact', String(await revisionOf(clerk)));
    expect(await reasonOf(clerk.list('reasons', { revision: 1 }).next())).to.equal('REVISION_COMPACTED');
  });

  it('executes no write twice, and watches each one, while leaders are killed', async () => {
    for (const round of numbers(isExhaustive ? 2 : 1)) {
      const endpoints = await cluster.leaderFirst();
      const clerk = cluster.clerk({ endpoints });
      const idle = cluster.clerk({ endpoints });
      await idle.put('idle', 'before');
      const prefix = `killed-${round}/`;
      const watched = valuesOf(await clerk.watch({ prefix }));
      const writes = [
        (key: string, tag: string) => clerk.put(key, tag),
        (key: string, tag: string) => clerk.append(`${key}/${tag}`, tag),
        (key: string, tag: string) => clerk.transaction({ then: [{ put: key, value: tag }] }),
      ];
      const acknowledged: string[] = [];
      const failed = new Map<string, unknown>();
      let isOver = false;
      const writers = numbers(12).map(async (writer) => {
        for (let count = 0; !isOver; count += 1) {
          const tag = `${writer}-${count}`;
          await writes[writer % 3]!(`${prefix}${writer}`, tag).then(
            () => acknowledged.push(tag),
            (error: unknown) => failed.set(tag, error),
          );
          if (failed.size > 1000) return;
        }
      });
      const progress = async () => {
        const goal = acknowledged.length + 50;
        await until('writes succeed', hangLimitMs, () => acknowledged.length > goal || undefined);
      };
      await progress();
      await cluster.killLeader(async () => {
        await progress().finally(() => (isOver = true));
        await idle.put('idle', 'after');
      });
      await Promise.all(writers);
      await clerk.delete({ prefix });
      const values = await watched;
      expect(new Set(values).size, 'distinct writes').to.equal(values.length);
      expect(values.filter((tag) => !failed.has(tag))).to.have.members(acknowledged);
      if (cluster.product === 'synod') expect([...failed]).to.deep.equal([]);
      for (const error of failed.values())
        expect(error).to.include({ outcome: 'unknown', reason: 'OUTCOME_UNKNOWN' });
    }
  });

  it('watches a revision that is larger than one message', async () => {
    const clerk = cluster.clerk();
    for (const index of numbers(22)) await clerk.put(`wide/${index}`, Buffer.alloc(2 ** 20));
    const changes = await clerk.watch({ prefix: 'wide/' });
    await clerk.delete({ prefix: 'wide/' });
    await clerk.put('wide/end', '');
    const sizes: unknown[] = [];
    for await (const { kind, previous } of changes) {
      if (kind === 'put') break;
      sizes.push(previous?.bytes.length);
    }
    expect(sizes).to.deep.equal(numbers(22).map(() => 2 ** 20));
  });

  itWhenExhaustive('watches a history that is larger than one message', async () => {
    const clerk = cluster.clerk();
    const fromRevision = (await revisionOf(clerk)) + 1;
    for (const index of numbers(14)) await clerk.put('large', String(index).padEnd(1_000_000));
    await clerk.delete('large');
    expect((await valuesOf(await clerk.watch('large', { fromRevision }))).map(Number)).to.deep.equal(
      numbers(14),
    );
  });
}

/** Must come last, because it leaves authentication enabled. */
export function describeLogins(cluster: ProductCluster): void {
  it('logs in, and again when its token is rejected', async () => {
    const setUp = [
      'user add root:secret',
      'user grant-role root root',
      'user add app:secret',
      'role add app',
      'role grant-permission app readwrite app/ --prefix',
      'role grant-permission app write blind/ --prefix',
      'user grant-role app app',
    ];
    for (const command of setUp) await cluster.etcdctl(...command.split(' '));
    const login = { user: 'app', password: 'secret' };
    const writer = cluster.clerk(login);
    const watcher = cluster.clerk(login);
    await writer.put('app/k', 'a');
    const fromRevision = (await revisionOf(watcher)) + 1;
    await cluster.etcdctl('auth', 'enable');
    const watched = valuesOf(await watcher.watch('app/k', { fromRevision }));
    await writer.append('app/k', 'b');
    await cluster.clerk(login).delete('app/k');
    expect(await watched).to.deep.equal(['ab']);
    const lease = await writer.lease(600);
    await writer.put('blind/leased', 'v', { leaseId: lease.id });
    for (const key of ['blind/leased', 'blind/new']) await writer.put(key, Buffer.from('unread'));
    const root = cluster.clerk({ user: 'root', password: 'secret' });
    expect(await root.entry('blind/leased')).to.include({ value: 'unread', leaseId: lease.id });
    expect(await root.find('blind/new')).to.equal('unread');
    expect(await reasonOf(writer.put('other', 'v'))).to.equal('ACCESS_DENIED');
    for (const credentials of [{}, { ...login, password: 'wrong' }]) {
      const error = await rejection(cluster.clerk(credentials).put('app/k', 'v'), ClerkError);
      expect(error).to.include({ kind: 'refused', outcome: 'not-executed' });
    }
  });
}
