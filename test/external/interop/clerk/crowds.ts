import { expect } from 'chai';
import { isExhaustive } from '../../../support/run-settings.js';
import type { ProductCluster } from './products.js';

export const all = <Result>(count: number, call: (index: number) => Promise<Result>) =>
  Promise.all(Array.from({ length: count }, (_, index) => call(index)));

/** Many and large calls of one clerk at once. */
export function describeCrowds(cluster: ProductCluster): void {
  it('writes and renews beside 150 watches and 150 locks', async () => {
    const clerk = cluster.clerk().namespace('crowd/');
    const locks = await all(150, (index) => clerk.lock(`lock-${index}`, { ttlSeconds: 600 }));
    const watches = await all(150, (index) => clerk.watch(`${index}`));
    const changes = Promise.all(watches.map((watch) => watch.next()));
    await all(150, (index) => clerk.put(`${index}`, `${index}`));
    for (const [index, { value }] of (await changes).entries())
      expect(value).to.nested.include({ 'entry.value': `${index}` });
    expect(await clerk.leases.renew(await clerk.leases.grant(600))).to.equal(600);
    expect(locks.filter(({ lost }) => lost.aborted)).to.deep.equal([]);
  });

  it('gives a lock to each of many waiters, in order', async () => {
    const clerk = cluster.clerk();
    const fences: number[] = [];
    await all(isExhaustive ? 1000 : 50, async () => {
      const lock = await clerk.lock('line', { ttlSeconds: 600 });
      fences.push(lock.fence);
      await lock.release();
    });
    expect(fences).to.deep.equal(fences.toSorted((one, other) => one - other));
  });

  it('keeps the changes of an unread watch, and serves the others on its stream meanwhile', async () => {
    const clerk = cluster.clerk().namespace('unread/');
    // Six of them exceed the limit of unread changes.
    const slow = await all(isExhaustive ? 6 : 1, () => clerk.watch('large'));
    await Promise.all([...slow.map((watch) => watch.next()), clerk.put('large', '')]);
    const others = (await all(16, () => clerk.watch('small'))).map((watch) => watch.next());
    for (let index = 0; index < 12; index += 1) await clerk.put('large', Buffer.alloc(900_000, index));
    await clerk.put('small', '');
    await Promise.all(others);
    for (let index = 0; index < 12; index += 1)
      for (const watch of slow)
        expect((await watch.next()).value).to.nested.include({ 'entry.bytes[0]': index });
  });
}
