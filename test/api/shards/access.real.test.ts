import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { mock } from 'node:test';
import { AuthService, KVService, LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService as texts } from '../../../gen/synod/kv/v1/kv.js';
import { ElectionService } from '../../../gen/v3electionpb/v3election.js';
import { ClerkError } from '../../../src/index.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { requestIdKey } from '../../../src/rpc/metadata.js';
import { ownerNamed } from '../../../src/api/call/owner.js';
import { RecentRequests } from '../../../src/state/sessions/recent-requests.js';
import { forClient, forLoopback, forPeer, TestAuthority } from '../../support/certificates.js';
import { Groups, shards } from '../../support/groups.js';
import { rejection } from '../../support/rejection.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt, enableAuth, loggedIn, passwordOf, tokenOf } from '../../support/users.js';
import { EtcdClient, failure, put, range } from '../etcd/etcd-client.js';

describe('access to a cluster with shards', () => {
  it('has the same users and tokens in all groups', () =>
    Groups.with({ groups: 3, optionsOf: () => ({ bcryptCost: 4 }) }, async (groups) => {
      const [first, second, third] = groups.numbers.map((group) => groups.endpoints(group)[0]!) as [
        string,
        string,
        string,
      ];
      await groups.allow('');
      await groups.join(2, 3);
      await groups.move('s', 2);
      await enableAuth(callAt(third));
      const token = await tokenOf(callAt(third), 'shop');
      for (const address of [first, second, third]) {
        expect(await failure(callAt(address)(KVService.range, range('shop/1')))).to.include(
          'user name is empty',
        );
        const shop = callAt(address, token);
        await shop(KVService.put, put('shop/1', address));
        expect(await failure(shop(KVService.put, put('secret', '')))).to.match(/^PERMISSION_DENIED/);
        expect(await failure(shop(KVService.range, range('secret')))).to.match(/^PERMISSION_DENIED/);
        expect(await failure(shop(AuthService.authDisable, {}))).to.match(/^PERMISSION_DENIED/);
        expect(await failure(shop(shards.leave, { groups: [2] }))).to.match(/^PERMISSION_DENIED/);
      }
      expect(await groups.clerk(1, { user: 'shop', password: passwordOf('shop') }).get('shop/1')).to.equal(
        third,
      );
      const root = await loggedIn(second, 'root');
      const { ID } = await root(LeaseService.leaseGrant, { TTL: 600n, ID: 0n });
      await callAt(third, token)(KVService.put, put('shop/leased', '', { lease: ID }));
      const longKey = 'shop/'.padEnd(500_000, 'k');
      await root(KVService.put, put(longKey, '', { lease: ID }));
      groups.responseBytes = 0;
      for (const address of [first, second, third])
        await callAt(address, token)(KVService.put, put('shop/leased', '', { lease: ID }));
      expect(groups.responseBytes, 'a check fetches no permitted key').to.be.below(longKey.length);
      await root(KVService.put, put('secret', '', { lease: ID }));
      for (const shop of [first, third].map((address) => callAt(address, token)))
        for (const call of [
          () => shop(LeaseService.leaseRevoke, { ID }),
          () => shop(LeaseService.leaseTimeToLive, { ID, keys: true }),
          () => shop(KVService.put, put('shop/2', '', { lease: ID })),
          () => shop(KVService.range, range('a', 'z')),
          () => shop(ElectionService.leader, { name: Buffer.from('secret') }),
        ])
          expect(await failure(call())).to.match(/^PERMISSION_DENIED/);
      const readAt = (address: string) => failure(callAt(address, token)(KVService.range, range('shop/1')));
      groups.isLost = (_, to) => to === 3;
      await root(AuthService.userRevokeRole, { name: 'shop', role: 'shop' });
      expect(await readAt(second)).to.match(/^PERMISSION_DENIED/);
      await until('group 3 misses a frame', hangLimitMs, () => groups.brokenStreams > 0 || undefined);
      groups.isLost = () => false;
      await until(
        'group 3 has the change',
        hangLimitMs,
        async () => (await readAt(third)).startsWith('PERMISSION_DENIED') || undefined,
      );
      await root(AuthService.authDisable, {});
      expect((await callAt(third)(KVService.range, range('shop/1'))).count).to.equal(1n);
      await groups.leave(3);
      await groups.settled();
      await groups.call(shards.remove, { group: 3 });
      expect(await failure(callAt(third)(KVService.range, range('shop/1')))).to.match(/^UNAVAILABLE/);
    }));

  it('keeps the owners of sessions and request ids through other groups and a move', () =>
    Groups.with({ groups: 2, optionsOf: () => ({ bcryptCost: 4 }) }, async (groups) => {
      const first = groups.endpoints(1)[0]!;
      const second = groups.endpoints(2)[0]!;
      await groups.allow('');
      await groups.join(2);
      await groups.move('s', 2);
      await enableAuth(callAt(first));
      const root = await loggedIn(second, 'root');
      const token = await tokenOf(callAt(first), 'shop');
      const { clientId } = await root(texts.openSession, {});
      const append = {
        key: 'shop/1',
        value: 'x',
        session: { clientId, sequence: 1, acknowledgedThrough: 0 },
      };
      for (const shop of [callAt(first, token), callAt(second, token)]) {
        expect(await failure(shop(texts.closeSession, { clientId }))).to.include('not issued to this user');
        expect(await failure(shop(texts.append, append))).to.include('not issued to this user');
      }
      const forged = groups.owned(
        new EtcdClient(first, { token, [requestIdKey]: `session 1 ${clientId} 1` }),
      );
      const refusal = await forged.unary(KVService.put)(put('shop/2', '')).catch(String);
      await root(texts.append, append);
      expect(refusal).to.include('reserved');
      const named = groups.owned(new EtcdClient(first, { token, [requestIdKey]: 'once' }));
      await named.unary(KVService.put)(put('shop/2', ''));
      await root(AuthService.authDisable, {});
      const kept = mock.method(RecentRequests.prototype, 'keep').mock;
      await groups.move('s', 1).finally(() => kept.restore());
      await callAt(second)(texts.append, append);
      expect(await groups.clerk(1).get('shop/1')).to.equal('x');
      const requests = kept.calls.flatMap(({ arguments: [record, , isImported] }) =>
        isImported ? [record] : [],
      );
      expect(requests.map(({ owner }) => owner)).to.deep.equal(['root', 'shop'].map(ownerNamed));
    }));

  it('uses TLS and the access file, and admits no group without them', async () => {
    const authority = new TestAuthority();
    const files = (...named: Parameters<TestAuthority['issue']>) => ({
      ca: authority.ca,
      ...authority.issue(...named).identity,
    });
    const [tls, peerTls, access] = [
      files('server', forLoopback),
      files('peer', forPeer()),
      join(authority.directory, 'access.json'),
    ];
    const users = { operator: { roles: ['root'] }, shop: { roles: ['shop'] } };
    writeFileSync(access, JSON.stringify({ users, roles: { shop: { read: ['shop/'], write: ['shop/'] } } }));
    const optionsOf = (group: number) => ({
      tls,
      ...(group !== 3 && { access }),
      ...(group !== 4 && { peerTls }),
    });
    await Groups.with({ groups: 4, optionsOf }, async (groups) => {
      groups.credentials = { tls: files('operator', forClient) };
      expect((await rejection(groups.join(2, 3), CallError)).message).to.include('the same access file');
      expect((await rejection(groups.join(4), CallError)).reason).to.equal('SHARDS_REFUSED');
      await groups.allow('');
      await groups.join(2);
      await groups.move('s', 2);
      const shop = groups.clerk(1, { tls: files('shop', forClient) });
      await shop.put('shop/1', 'direct');
      expect(await shop.compareAndSet('shop/1', 'direct', 'passed on')).to.equal(true);
      expect((await rejection(shop.delete('secret'), ClerkError)).reason).to.equal('ACCESS_DENIED');
      expect((await rejection(shop.get('secret'), ClerkError)).reason).to.equal('ACCESS_DENIED');
    }).finally(() => authority.remove());
  });
});
