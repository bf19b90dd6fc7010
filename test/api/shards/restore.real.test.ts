import { expect } from 'chai';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { exitCodes } from '../../../src/cli/errors.js';
import { startReplica } from '../../../src/index.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { backupFile, fixturesDirectory } from '../../external/compatibility/fixture.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { untilAllServe } from '../../support/all-serve.js';
import { freePorts } from '../../support/free-ports.js';
import type { Groups } from '../../support/groups.js';
import { runClient } from '../../support/run-client.js';
import { EtcdClient, failure, put, range } from '../etcd/etcd-client.js';
import { eventually, withGroups } from './three-groups.js';

// These are the runbooks of docs/shards/shard-recovery.md.

async function synod(...words: string[]) {
  const { exitCode, stdout, stderr } = await (words.includes('--endpoints') ? runClient : runCommandLine)(
    words,
  );
  expect(exitCode, stderr).to.equal(0);
  return stdout + stderr;
}

async function restoreWords(groups: Groups, ...words: string[]) {
  const [port] = await freePorts(1);
  const listen = `127.0.0.1:${port!}`;
  const dataDirectory = join(groups.directory, `restored-${port!}`);
  const place = ['--data-dir', dataDirectory, '--id', '1', '--peers', `1=${peerAddressOf(listen)}`];
  return { listen, dataDirectory, line: ['snapshot', 'restore', ...words, ...place] };
}

async function restored(groups: Groups, ...words: string[]) {
  const { listen, dataDirectory, line } = await restoreWords(groups, ...words);
  const output = await synod(...line);
  const [peers, clusterId] = [
    [{ id: 1, address: peerAddressOf(listen) }],
    /clusterId +(\w+)/.exec(output)![1]!,
  ];
  const replica = groups.owned(await startReplica({ id: 1, peers, listen, dataDirectory, clusterId }));
  await untilAllServe([replica]);
  return { replica, output, address: listen, client: groups.owned(new EtcdClient(listen)) };
}

async function restoredCluster(groups: Groups, ...files: string[]) {
  const all = [];
  for (const group of groups.numbers) all.push(await restored(groups, ...files, '--group', `${group}`));
  for (const { address } of all.slice(1))
    await synod('group', 'add', address, '--endpoints', all[0]!.address);
  return all;
}

const contentOf = async (client: EtcdClient) =>
  (await client.range(range('\0', '\0'))).kvs.map((entry) => Object.values(entry).join());

/** Group 1 has `plain`, group 2 `t/a/` with a leased key, and group 3 `t/b/`. */
async function filled(groups: Groups, client: EtcdClient) {
  await groups.move('t/b/', 3);
  const { ID } = await client.leaseGrant({ TTL: 600n, ID: 0n });
  await client.put(put('t/a/lock', '', { lease: ID }));
  for (const key of ['t/b/1', 'plain', 't/a/1', 't/b/2']) await client.put(put(key, 'saved'.padEnd(5000)));
  const backup = join(groups.directory, 'backup');
  await synod('snapshot', 'save', backup, '--endpoints', groups.endpoints(1).join());
  return { ID, backup };
}

describe('a restore of several groups', () => {
  it('issues no revision again in any group if the same file is restored twice', () =>
    withGroups(async (groups, at) => {
      const { backup } = await filled(groups, at(1));
      let highest = 0;
      for (let restores = 0; restores < 2; restores += 1) {
        const [one] = await restoredCluster(groups, backup);
        const revisions = [];
        for (const key of ['plain', 't/a/1', 't/b/1']) {
          const atEarlier = range(key, '', { revision: BigInt(highest) });
          if (highest > 0) expect(await failure(one!.client.range(atEarlier))).to.include('compacted');
          revisions.push(Number((await one!.client.put(put(key, 'new'))).header!.revision));
        }
        expect(Math.min(...revisions)).to.be.above(highest);
        highest = Math.max(...revisions);
      }
    }));

  it('keeps the map, the rules and the leases of a scheduled backup, and joins only the groups of the same restore', async () => {
    const directory = await temporaryDirectory();
    await withGroups(
      async (groups, at) => {
        const { ID, backup } = await filled(groups, at(1));
        await at(1).put(put('plain', 'later'));
        const [content, { length }] = [await contentOf(at(1)), readdirSync(directory.path)];
        const scheduled = () =>
          readdirSync(directory.path)
            .filter((name) => name.endsWith('.db'))
            .sort();
        await eventually('a later backup is saved', () => scheduled().length > length + 1);
        for (const group of groups.numbers) await groups.stop(group);
        expect(readdirSync(directory.path)).to.have.members(scheduled());
        const file = join(
          directory.path,
          scheduled().findLast((name) => name.includes('group-1'))!,
        );

        const [one, two] = [
          await restored(groups, file, '--group', '1'),
          await restored(groups, file, '--group', '2'),
        ];
        const atRoot = ['--endpoints', one.address];
        expect(one.output).to.include('had the groups 1, 2, 3');
        expect([one, two].map(({ replica }) => replica.status().keyCount)).to.deep.equal([1, 2]);
        expect(await failure(two.client.range(range('t/a/1')))).to.include('UNAVAILABLE');
        expect(await synod('group', 'list', ...atRoot)).to.match(/^2 +vacant[^]*^3 +vacant/m);
        const stranger = await restored(groups, backup, '--group', '2');
        expect((await runClient(['group', 'add', stranger.address, ...atRoot])).stderr).to.include(
          'does not wait',
        );
        expect(await synod('group', 'add', two.address, ...atRoot)).to.include('group 3 is still vacant');
        const three = await restored(groups, file, '--group', '3');
        expect(await synod('group', 'add', three.address, '--as', '3', ...atRoot)).to.include(
          'is in group 3',
        );

        for (const { client } of [one, two, three]) expect(await contentOf(client)).to.deep.equal(content);
        expect(await synod('shard', 'rules', ...atRoot)).to.include('"t/"');
        await three.client.put(put('t/b/lock', '', { lease: ID }));
        await two.client.leaseRevoke({ ID });
        await synod('group', 'drain', '2', ...atRoot);
        expect(await contentOf(three.client)).to.deep.equal(
          content.filter((entry) => !entry.includes('lock')),
        );
      },
      { backups: { directory: directory.path, intervalMs: 300, keep: 1000 } },
    ).finally(() => directory.remove());
  });

  it('gives no results of its own for a group that is not added yet, and clerks pass over it', () =>
    withGroups(async (groups, at) => {
      const { ID, backup } = await filled(groups, at(1));
      const [one, two] = [
        await restored(groups, backup, '--group', '1'),
        await restored(groups, backup, '--group', '2'),
      ];
      const atTwo = ['--endpoints', two.address];
      const remedy = 'synod group add';
      for (const call of [
        two.client.leaseTimeToLive({ ID, keys: false }),
        two.client.leaseLeases({}),
        two.client.range(range('t/a/1')),
      ].map(failure))
        expect(await call).to.include('UNAVAILABLE');
      expect((await runClient(['get', 't/a/1', '--timeout', '1s', ...atTwo])).stderr).to.include(remedy);
      const saved = await runClient(['snapshot', 'save', join(groups.directory, 'part'), ...atTwo]);
      expect([saved.exitCode, saved.stderr.includes('group 1 saves')]).to.deep.equal([
        exitCodes.refused,
        true,
      ]);
      expect(await synod('status', ...atTwo))
        .to.include(remedy)
        .and.not.include('No action');
      expect(await synod('get', 'plain', '--endpoints', `${two.address},${one.address}`)).to.include('saved');

      await synod('group', 'add', two.address, '--endpoints', one.address);
      expect((await two.client.leaseTimeToLive({ ID, keys: false })).grantedTTL).to.equal(600n);
      const added = await runClient(['status', ...atTwo]);
      expect(added.stdout).to.include('group 3 does not respond').and.not.include('waits to join');
      expect(added.exitCode).to.equal(exitCodes.unreachable);
    }));

  it('takes the newer keys and borders of the intact groups if group 1 is lost', () =>
    withGroups(async (groups, at) => {
      const { backup } = await filled(groups, at(1));
      await at(1).put(put('t/c/1', 'moved since'));
      await groups.move('t/c/', 3);
      const { ID } = await at(1).leaseGrant({ TTL: 600n, ID: 0n });
      await at(1).put(put('t/b/1', 'newer', { lease: ID }));
      await groups.clerk().delete('t/b/2');
      const content = await contentOf(at(1));
      const { revision } = (await at(1).put(put('plain', 'lost'))).header!;
      for (const group of groups.numbers) await groups.stop(group);
      const newer = [];
      for (const group of [2, 3]) {
        const file = join(groups.directory, `group-${group}.synod`);
        await synod('member', 'salvage', file, '--data-dir', join(groups.directory, `${group}-1`));
        newer.push('--newer', file);
      }
      const [one, , three] = await restoredCluster(groups, backup, ...newer);
      expect(await contentOf(one!.client)).to.deep.equal(content);
      expect(three!.replica.status().keyCount).to.equal(2);
      expect((await one!.client.put(put('t/b/3', ''))).header!.revision > revision).to.equal(true);
      await one!.client.leaseRevoke({ ID });
      expect((await one!.client.range(range('t/b/1'))).kvs).to.deep.equal([]);
      expect(await contentOf((await restored(groups, backup, ...newer)).client)).to.deep.equal(content);
      const { line } = await restoreWords(groups, newer[1]!, '--group', '1');
      expect((await runCommandLine(line)).stderr).to.include('no file has the keys from ""');
    }));

  it('replaces a lost group by its part of a backup, unless it has received keys since', () =>
    withGroups(async (groups, at) => {
      const { backup } = await filled(groups, at(1));
      await groups.move('t/c/', 3);
      const add = async (group: number) => {
        await groups.stop(group);
        const { address } = await restored(groups, backup, '--group', `${group}`);
        return runClient([
          'group',
          'add',
          address,
          '--as',
          `${group}`,
          '--endpoints',
          groups.endpoints(1).join(),
        ]);
      };
      expect((await add(3)).stderr).to.include('it lacks the keys from "t/c/"');
      await groups.start(3);
      expect((await add(2)).stdout).to.include('is in group 2');
      expect((await at(3).range(range('t/a/', 't/a0'))).kvs.map(({ key }) => String(key))).to.deep.equal([
        't/a/1',
      ]);
    }));

  it('names the file that is damaged, of another cluster, or without the group', () =>
    withGroups(async (groups, at) => {
      const { backup } = await filled(groups, at(1));
      const [damaged, other] = [
        join(groups.directory, 'damaged'),
        join(fixturesDirectory, 'release-0.7.0', backupFile),
      ];
      const unnamed = join(fixturesDirectory, 'release-2d765efa', backupFile);
      writeFileSync(damaged, readFileSync(backup).subarray(0, -200));
      for (const [words, text] of [
        [[backup, '--newer', unnamed], `${unnamed} does not record its cluster`],
        [[backup, '--group', '4'], 'has no group 4; its groups are 1, 2, 3'],
        [[backup, '--group', '2', '--newer', damaged], `${damaged} is damaged`],
        [[backup, '--newer', other], `but ${other} is of cluster`],
        [[other, '--group', '2'], 'restore it without --group'],
      ] as const) {
        const { line, dataDirectory } = await restoreWords(groups, ...words);
        const { exitCode, stderr } = await runCommandLine(line);
        expect(
          [exitCode, readdirSync(groups.directory).some((name) => dataDirectory.endsWith(name))],
          stderr,
        ).to.deep.equal([exitCodes.storage, false]);
        expect(stderr).to.include(text);
      }
    }));
});
