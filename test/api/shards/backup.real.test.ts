import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { SnapshotServiceService } from '../../../gen/synod/snapshot/v1/snapshot.js';
import { exitCodes } from '../../../src/cli/errors.js';
import { startReplica } from '../../../src/index.js';
import { restoreSnapshot } from '../../../src/backup/restore/restore.js';
import { backupFile, fixturesDirectory } from '../../external/compatibility/fixture.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { untilAllServe } from '../../support/all-serve.js';
import { freePorts } from '../../support/free-ports.js';
import type { Groups } from '../../support/groups.js';
import { startLocalCluster } from '../../support/local-cluster.js';
import { runClient } from '../../support/run-client.js';
import { EtcdClient, put, range } from '../etcd/etcd-client.js';
import { eventually, watchStream, withGroups } from './three-groups.js';

async function synod(groups: Groups, ...words: string[]) {
  const { exitCode, stdout, stderr } = await runClient([...words, '--endpoints', groups.endpoints(1).join()]);
  expect(exitCode, stderr).to.equal(0);
  return stdout;
}

async function restored(groups: Groups, path: string) {
  const [port] = await freePorts(1);
  const options = {
    id: 1,
    peers: [{ id: 1, address: `127.0.0.1:${port!}` }],
    dataDirectory: join(groups.directory, `restored-${port!}`),
  };
  const { clusterId, revision } = await restoreSnapshot({
    ...options,
    path,
    engine: 'omnipaxos',
    bumpRevision: 0,
  });
  const replica = groups.owned(await startReplica({ ...options, clusterId }));
  await untilAllServe([replica]);
  return { replica, revision: BigInt(revision - 1), client: groups.owned(new EtcdClient(replica.address)) };
}

const contentOf = async (client: EtcdClient, revision = 0n) =>
  (await client.range(range('\0', '\0', { revision }))).kvs.map((entry) => Object.values(entry).join());

describe('a backup of several groups', () => {
  it('has all keys and leases at one revision, despite moves and writes', async () => {
    const directory = await temporaryDirectory();
    await withGroups(
      async (groups, at) => {
        const [client, clerk] = [at(1), groups.clerk()];
        const { ID } = await client.leaseGrant({ TTL: 600n, ID: 0n });
        for (const key of ['plain', 't/a/long1', 't/a/long2', 't/a/long3'])
          await client.put(put(key, 'x'.repeat(600_000), { lease: ID }));
        await Promise.all(Array.from({ length: 2200 }, (_, index) => clerk.put(`t/c/${index}`, '')));
        const ended = new AbortController();
        const disturb = async () => {
          for (let count = 0; !ended.signal.aborted; count += 1)
            await Promise.all([
              groups.move('t/b/', 1 + (count % 3)),
              clerk.put(`t/b/${count}`, ''),
              clerk.put('t/a/last', `${count}`),
            ]);
        };
        const saveAll = async () => {
          const scheduled = () =>
            readdirSync(directory.path)
              .filter((name) => name.endsWith('.db'))
              .sort();
          const { length } = scheduled();
          for (const format of ['synod', 'etcd'])
            await synod(groups, 'snapshot', 'save', join(directory.path, format), '--format', format);
          await eventually('a later backup is saved', () => scheduled().length > length + 1);
          return ['synod', 'etcd', scheduled().findLast((name) => name.includes('group-1'))!];
        };
        const [names] = await Promise.all([saveAll().finally(() => ended.abort()), disturb()]);
        for (const name of names) {
          const copy = await restored(groups, join(directory.path, name));
          expect(await contentOf(copy.client), name)
            .to.have.length.above(2203)
            .and.deep.equal(await contentOf(client, copy.revision));
          expect(await copy.client.leaseTimeToLive({ ID, keys: true })).to.nested.include({
            grantedTTL: 600n,
            'keys.length': 4,
          });
        }
      },
      { backups: { directory: directory.path, intervalMs: 1500, keep: 1000 } },
    ).finally(() => directory.remove());
  });

  it('keeps its revision while the groups compact', () =>
    withGroups(async (groups, at) => {
      const client = at(1);
      // The stream must not fit into the buffers of its connection.
      for (let number = 0; number < 24; number += 1) await client.put(put(`plain${number}`, 'x'.repeat(1e6)));
      await client.put(put('t/a/1', 'saved value'));
      const chunks = [];
      for await (const { chunk } of client.stream(SnapshotServiceService.save, {})) {
        if (chunks.push(chunk!.content) > 1) continue;
        await client.put(put('t/a/1', 'later value'));
        const { revision } = (await client.put(put('t/a/1', 'later value'))).header!;
        await client.compact({ revision, physical: true });
      }
      const saved = Buffer.concat(chunks);
      expect([saved.includes('saved value'), saved.includes('later value')]).to.deep.equal([true, false]);
    }));

  it('restores above the revisions of 10^9 later writes by default', () =>
    withGroups(async (groups, at) => {
      const write = async () => Number((await at(2).put(put('t/a/1', ''))).header!.revision);
      const [first, second] = [await write(), await write()];
      for (const format of ['synod', 'etcd']) {
        const path = join(groups.directory, format);
        await synod(groups, 'snapshot', 'save', path, '--format', format);
        const { revision } = await restoreSnapshot({
          ...{ path, dataDirectory: `${path}-restored`, engine: 'omnipaxos' },
          ...{ id: 1, peers: [{ id: 1, address: '127.0.0.1:1' }] },
        });
        expect(revision, format).to.be.at.least(second + 1e9 * (second - first));
      }
    }));

  it('replaces a lost group, which keeps only its own keys and continues above its revisions', () =>
    withGroups(async (groups, at) => {
      const [clerk, path] = [groups.clerk(), join(groups.directory, 'backup')];
      await Promise.all(
        ['t/a/1', ...Array.from({ length: 600 }, (_, index) => `plain${index}`)].map((key) =>
          clerk.put(key, 'saved'),
        ),
      );
      await clerk.transaction({
        then: [{ put: 't/a/lock', value: '', leaseId: await clerk.leases.grant(600) }],
      });
      await synod(groups, 'snapshot', 'save', path, '--format', 'etcd');
      const watch = watchStream(groups, at(3));
      await watch.create('t/', 't0');
      const lost = (await at(2).put(put('t/a/1', 'lost'))).header!.revision;
      await groups.stop(2);
      const { replica } = await restored(groups, path);
      expect(await synod(groups, 'group', 'add', replica.address, '--as', '2')).to.include('is in group 2');
      expect([await clerk.get('t/a/1'), replica.status().keyCount]).to.deep.equal(['saved', 1]);
      const { revision } = (await at(3).put(put('t/a/2', ''))).header!;
      expect([revision > lost, revision % 1024n]).to.deep.equal([true, 2n]);
      await watch.events(Infinity);
      expect(Number(watch.responses.at(-1)!.compactRevision)).to.be.above(Number(lost));
      await clerk.append('t/a/1', '!');
      await groups.move('t/a/', 3);
      expect(await clerk.get('t/a/1')).to.equal('saved!');
    }));

  it('replaces no group by another cluster or its backups, and asks before it deletes data of an earlier release', () =>
    withGroups(async (groups) => {
      const add = (address: string, ...flags: string[]) =>
        runClient([
          'group',
          'add',
          address,
          '--as',
          '2',
          ...flags,
          '--endpoints',
          groups.endpoints(1).join(),
        ]);
      const expectRefusal = async (address: string, text: string | RegExp, ...flags: string[]) => {
        const { exitCode, stderr } = await add(address, ...flags);
        expect(exitCode, stderr).to.equal(exitCodes.refused);
        expect(stderr).to.match(new RegExp(text));
      };
      const other = groups.owned(await startLocalCluster(1, { clusterId: 'unrelated' }));
      const address = other.endpoints[0]!;
      await groups.owned(new EtcdClient(address)).put(put('precious', ''));
      await expectRefusal(address, 'no restore of this release', '--accept-unknown-origin');
      expect(other.replicas[0]!.status().keyCount).to.equal(1);
      for (const format of ['synod', 'etcd']) {
        const path = join(groups.directory, format);
        await runClient(['snapshot', 'save', path, '--format', format, '--endpoints', address]);
        const { replica } = await restored(groups, path);
        await expectRefusal(replica.address, 'comes from cluster unrelated', '--accept-unknown-origin');
      }
      const { replica } = await restored(groups, join(fixturesDirectory, 'release-2d765efa', backupFile));
      const { keyCount } = replica.status();
      const deletion = `deletes ${keyCount} of its ${keyCount} keys`;
      await expectRefusal(replica.address, `${deletion}.* add --accept-unknown-origin`);
      await expectRefusal(
        replica.address,
        `warning: .*${deletion}[^]*group 2 still responds`,
        '--accept-unknown-origin',
      );
      expect(replica.status().keyCount).to.equal(keyCount);
    }));
});
