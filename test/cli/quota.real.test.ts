import { expect } from 'chai';
import { join } from 'node:path';
import { mock } from 'node:test';
import { KVService, LeaseService } from '../../gen/etcdserverpb/rpc.js';
import { InspectServiceService } from '../../gen/synod/inspect/v1/inspect.js';
import { KVServiceService } from '../../gen/synod/kv/v1/kv.js';
import { QuotaServiceService as quotas } from '../../gen/synod/quota/v1/quota.js';
import { UsageServiceService as usage } from '../../gen/synod/usage/v1/usage.js';
import { LockService } from '../../gen/v3lockpb/v3lock.js';
import { Router } from '../../src/api/shards/router.js';
import { responseLost } from '../../src/api/shards/long-response.js';
import { exitCodes } from '../../src/cli/errors.js';
import { MapCopies } from '../../src/replica/shards/map-copies.js';
import { reachableStatus } from '../../src/status/report.js';
import { put } from '../api/etcd/etcd-client.js';
import { eventually } from '../api/shards/three-groups.js';
import { archivedThrough, restore } from '../backup/archive/archived-cluster.js';
import { Groups } from '../support/groups.js';
import { runClient } from '../support/run-client.js';
import { callAt, enableAuth, loggedIn } from '../support/users.js';

const run = (address: string, line: string) => runClient([...line.split(' '), '--endpoints', address]);

async function synod(address: string, line: string) {
  const { exitCode, stdout, stderr } = await run(address, line);
  expect(exitCode, stderr).to.equal(0);
  return stdout;
}

const errorOf = (call: Promise<unknown>) => call.then(() => 'no error', String);

const untilPrinted = (address: string, line: string, text: string) =>
  eventually(`${line} prints ${text}`, async () => (await synod(address, line)).includes(text));

const expectRestored = async (groups: Groups, text: string, ...words: string[]) =>
  (await restore(groups.directory, ...words)).use((_, address) => untilPrinted(address, 'quota list', text));

describe('synod quota', () => {
  it('stops every kind of write to a full prefix, and shows the use and the client', () =>
    Groups.with({ groups: 1 }, async (groups) => {
      const address = groups.endpoints(1)[0]!;
      const call = callAt(address);
      await call(KVService.put, put('a/1', 'x'));
      const table = await synod(address, 'quota set a/ --keys 1 --bytes 1KiB --write-rate 5MiB');
      expect(table).to.equal(
        'USED    KEYS       BYTES  WRITE RATE  QUOTA\n100%  1 of 1  4B of 1KiB      5MiB/s  "a/"\n',
      );
      const message =
        'quota exceeded for prefix "a/": the limit is 1 keys; 1 are in use, and the write adds 1';
      const { ID: lease } = await call(LeaseService.leaseGrant, { ID: 0n, TTL: 60n });
      for (const error of [
        await errorOf(call(KVService.put, put('a/2', ''))),
        await errorOf(call(KVServiceService.append, { key: 'a/2', value: '', session: undefined })),
        await errorOf(call(LockService.lock, { name: Buffer.from('a/lock'), lease })),
      ])
        expect(error).to.include(`RESOURCE_EXHAUSTED: ${message}`);
      expect((await run(address, 'put a/2 x')).stderr).to.include(message);
      await synod(address, 'put b x');

      expect(await synod(address, 'du')).to.include(table);
      expect(await synod(address, 'du b')).not.to.include('QUOTA');
      const metrics = await (await fetch(`http://${address}/metrics`)).text();
      expect(metrics).to.include('synod_prefix_quota_used{prefix="a/",resource="bytes"} 4');
      expect(metrics).to.include('synod_prefix_quota_rejected_writes_total{prefix="a/"} 4');
      const whileWriting = (body: () => Promise<unknown>) => {
        const writer = setInterval(() => void errorOf(call(KVService.put, put('a/2', ''))), 100);
        return body().finally(() => clearInterval(writer));
      };
      await whileWriting(() =>
        untilPrinted(address, 'top --count 1', '127.0.0.1, rejected by the quota of "a/"'),
      );

      expect((await run(address, 'quota set a/b/ --keys 1')).stderr).to.include('prefix "a/" has one');
      expect((await run(address, 'quota remove b/')).stderr).to.include('has no quota');
      expect((await run(address, 'quota set b/')).exitCode).to.equal(exitCodes.usage);
      await synod(address, 'quota set a/ --keys none');
      await synod(address, 'put a/2 x');
      await synod(address, 'quota set a/ --write-rate 1');
      await whileWriting(() =>
        untilPrinted(address, 'top --count 1', '127.0.0.1, waiting for the write rate of "a/"'),
      );
      await synod(address, 'quota remove a/');
      expect(await synod(address, 'quota list')).to.equal('no quotas\n');
    }));

  it('holds in a group that joins later, blocks no move, and hides the use from restricted users', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      const first = groups.endpoints(1)[0]!;
      const second = groups.endpoints(2)[0]!;
      for (const key of ['shop/a/1', 'shop/a/2', 'secret']) await synod(first, `put ${key} x`);
      await synod(first, 'quota set s --keys 1');
      await groups.allow('shop/');
      await groups.join(2);
      await groups.move('shop/a/', 2);
      await groups.expectKeyCounts([1, 2]);
      expect(await synod(second, 'quota set s --bytes 1KiB')).to.match(
        /1 of 1 .* group 1\n200% .* group 2\n/,
      );
      for (const format of ['synod', 'etcd']) {
        const path = join(groups.directory, format);
        await synod(first, `snapshot save ${path} --format ${format}`);
        await expectRestored(groups, '3 of 1', path);
      }

      await enableAuth(callAt(first));
      for (const address of [first, second]) {
        const root = await loggedIn(address, 'root');
        const shop = await loggedIn(address, 'shop');
        const all = { prefix: Buffer.alloc(0), depth: 0, limit: 0 };
        expect(await errorOf(root(KVService.put, put('shop/a/3', '')))).to.include('2 are in use');
        expect(await errorOf(shop(KVService.put, put('shop/a/3', '')))).to.match(/the limit is 1 keys$/);
        expect(await errorOf(shop(quotas.set, { prefix: Buffer.from('s') }))).to.include('PERMISSION_DENIED');
        expect(await errorOf(shop(quotas.remove, { prefix: Buffer.from('s') }))).to.include(
          'PERMISSION_DENIED',
        );
        expect((await root(quotas.list, {})).quotas).to.have.length(1);
        expect((await shop(quotas.list, {})).quotas).to.deep.equal([]);
        expect((await shop(usage.space, all)).quotas).to.deep.equal([]);
        expect((await root(InspectServiceService.getStatus, {})).keyCount).to.be.above(0);
        expect((await shop(InspectServiceService.getStatus, {})).keyCount).to.equal(0);
        expect(reachableStatus(address, await shop(InspectServiceService.getStatus, {})).keys).to.equal(null);
      }
    }));

  it('has its headroom in every group, and in a backup', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      const address = groups.endpoints(1)[0]!;
      await groups.allow('t/');
      await groups.join(2);
      await groups.move('t/a/', 2);
      await synod(address, 'put t/a/1 x');
      expect(await synod(address, 'quota set t/ --bytes 6 --headroom 2')).to.include('6B of 6B + 2B');
      await synod(address, 'put t/a/1 xxx');
      expect((await run(address, 'put t/a/1 xxxx')).stderr).to.include('8 are in use');
      const path = join(groups.directory, 'backup');
      await synod(address, `snapshot save ${path} --format etcd`);
      await expectRestored(groups, '8B of 6B + 2B', path);
      expect(await synod(address, 'quota set t/ --headroom none')).not.to.include('+');
    }));

  it('names a group that has not taken the quotas', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      const address = groups.endpoints(1)[0]!;
      await groups.allow('shop/');
      await groups.join(2);
      const lost = mock.method(MapCopies.prototype, 'send', () => Promise.reject(new Error('lost'))).mock;
      try {
        const partial = await run(address, 'quota set s --keys 1');
        expect(partial.stderr).to.match(/group 2 .* not upgraded/s);
        expect(partial.exitCode).to.equal(2);
        expect(await synod(address, 'status')).to.include('All groups respond.');
      } finally {
        lost.restore();
      }
    }));

  it('succeeds only when each group has a later change too, and waits for a slow one', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      const first = groups.endpoints(1)[0]!;
      const second = groups.endpoints(2)[0]!;
      await groups.allow('shop/');
      await groups.join(2);
      await synod(first, 'quota set a --keys 1');
      const lost = mock.method(MapCopies.prototype, 'send', () => Promise.reject(new Error('lost'))).mock;
      try {
        const results = await Promise.all([
          run(first, 'quota set b --keys 1'),
          run(second, 'quota set c --keys 1'),
          run(first, 'quota remove a'),
        ]);
        expect(results.map(({ exitCode }) => exitCode)).to.deep.equal([2, 2, 2]);
        for (const { stderr } of results) expect(stderr).to.include('group 2 is behind');
      } finally {
        lost.restore();
      }

      // Only the periodic duty of group 1 then sends the copy.
      const skipped = mock.method(Router.prototype, 'publish', () => Promise.resolve()).mock;
      await synod(first, 'quota set d --keys 1').finally(() => skipped.restore());
    }));

  it('reports a removal whose first response was lost', () =>
    Groups.with({ groups: 1 }, async (groups) => {
      const address = groups.endpoints(1)[0]!;
      await synod(address, 'quota set a/ --keys 1');
      const publish = mock.method(Router.prototype, 'publish').mock;
      publish.mockImplementationOnce(() => Promise.reject(responseLost('lost')));
      const endpoints = `${address},${address.replace('127.0.0.1', 'localhost')}`;
      const printed = await synod(endpoints, 'quota remove a/').finally(() => publish.restore());
      expect(printed).to.equal('removed the quota of "a/"\n');
      expect(publish.callCount()).to.equal(2);
    }));

  it('is restored from the archive as it was at a revision', () => {
    let directory = '';
    const prepare = (parent: string) => Promise.resolve(void (directory = join(parent, 'backups')));
    return Groups.with(
      { groups: 1, prepare, optionsOf: () => ({ backups: { directory, archive: true } }) },
      async (groups) => {
        const address = groups.endpoints(1)[0]!;
        const write = async (key: string) =>
          (await callAt(address)(KVService.put, put(key, ''))).header!.revision;
        await archivedThrough(directory, await write('a/1'));
        const before = await write('a/2');
        await synod(address, 'quota set a/ --keys 7');
        const after = await write('a/3');
        await archivedThrough(directory, after);
        await expectRestored(groups, 'no quotas', directory, '--at-revision', `${before}`);
        await expectRestored(groups, '3 of 7', directory, '--at-revision', `${after}`);
      },
    );
  });
});
