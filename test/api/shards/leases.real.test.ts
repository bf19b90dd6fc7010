import { expect } from 'chai';
import { LockService } from '../../../gen/v3lockpb/v3lock.js';
import { failure, put, puts, range, removes, txn } from '../etcd/etcd-client.js';
import { eventually, withGroups } from './three-groups.js';

const keys = ['plain', 't/a/1', 't/b/1'];

describe('a lease with keys in three groups', () => {
  it('is renewed, listed, revoked and granted again at any replica, and expires', () =>
    withGroups(async (groups, at) => {
      const ID = -7n;
      for (const group of groups.numbers) {
        const client = at(group);
        await client.leaseGrant({ TTL: 600n, ID });
        for (const key of keys) await client.put(put(key, '', { lease: ID }));
        await groups.move('t/b/', group === 2 ? 2 : 3);
        expect((await client.leaseKeepAlive([{ ID }, { ID: 5n }])).map(({ TTL }) => TTL)).to.deep.equal([
          600n,
          0n,
        ]);
        expect((await client.leaseTimeToLive({ ID, keys: true })).keys.map(String)).to.deep.equal(keys);
        expect((await client.leaseLeases({})).leases).to.deep.equal([{ ID }]);
        await client.leaseRevoke({ ID });
        expect((await client.range(range('\0', '\0'))).count).to.equal(0n);
        for (const key of keys) {
          expect(await failure(client.put(put(key, '', { lease: ID })))).to.include('lease not found');
          expect((await client.txn(txn([], [], [puts(key, '', { lease: ID })]))).succeeded).to.equal(true);
        }
      }
      await at(2).leaseGrant({ TTL: 3n, ID });
      await Promise.all(keys.map((key) => at(3).put(put(key, '', { lease: ID }))));
      await groups.expectKeyCounts([0, 0, 0]);
    }));

  it('needs group 1 only for its first key in a shard, and ends when the last group is back', () =>
    withGroups(async (groups, at) => {
      const { ID } = await at(2).leaseGrant({ TTL: 600n, ID: 0n });
      for (const key of keys) await at(2).put(put(key, '', { lease: ID }));
      groups.isLost = (from, to) => from === 2 || to === 2;
      await at(2).put(put('t/a/2', '', { lease: ID }));
      let isRevoked = false;
      const revoked = at(3)
        .leaseRevoke({ ID })
        .then(() => (isRevoked = true));
      await groups.expectKeyCounts([0, 2, 0]);
      expect(await at(1).leaseKeepAlive([{ ID }])).to.have.nested.property('[0].TTL', 0n);
      expect(isRevoked).to.equal(false);
      groups.isLost = () => false;
      await revoked;
      expect((await at(2).range(range('t/a/', 't/a0'))).count).to.equal(0n);
    }));

  it('gets no key in a full group, whose keys can still be deleted', () =>
    withGroups(
      async (_, at) => {
        const { ID } = await at(1).leaseGrant({ TTL: 600n, ID: 0n });
        await at(1).put(put('t/a/large', 'x'.repeat(9700)));
        expect(await failure(at(1).put(put('t/a/1', '', { lease: ID })))).to.include(
          'database space exceeded',
        );
        const deletion = txn([], [removes('t/a/large')], [puts('t/a/1', '', { lease: ID })]);
        expect((await at(1).txn(deletion)).succeeded).to.equal(true);
        await at(1).put(put('t/a/1', '', { lease: ID }));
      },
      { quotaBytes: 10_000 },
    ));

  it('holds a lock that moves, and passes it on when it ends', () =>
    withGroups(async (groups, at) => {
      const lock = (group: number, name: string, lease = 0n) =>
        at(group).unary(LockService.lock)({ name: Buffer.from(name), lease });
      const { ID } = await at(1).leaseGrant({ TTL: 600n, ID: 0n });
      expect(await failure(lock(3, 't', ID))).to.include('different units');
      await lock(1, 't/a', ID);
      let key: Buffer | undefined;
      void lock(2, 't/a').then((response) => (key = response.key));
      await groups.expectKeyCounts([0, 2, 0]);
      await groups.move('t/a/', 3);
      expect(key).to.equal(undefined);
      await at(3).leaseRevoke({ ID });
      await eventually('the waiter has the lock', () => key !== undefined);
      await at(1).unary(LockService.unlock)({ key: key! });
      await groups.expectKeyCounts([0, 0, 0]);
    }));
});
