import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { put } from '../api/etcd/etcd-client.js';
import { etcdAt, eventually } from '../api/shards/three-groups.js';
import { Groups, shards } from '../support/groups.js';
import { runClient } from '../support/run-client.js';

const synodAt = (groups: Groups) => async (line: string) => {
  const { exitCode, stdout, stderr } = await runClient([
    ...line.split(' '),
    '--endpoints',
    groups.endpoints(1).join(),
  ]);
  return exitCode === 0 ? stdout : `${exitCode} ${stderr}${stdout}`;
};

describe('synod group and synod shard', () => {
  it('spread a cluster over two groups, and bring it back', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      const synod = synodAt(groups);
      const [second] = groups.endpoints(2);
      await synod('put t/x/1 kept');
      expect(await synod('shard rules')).to.include('no rules');
      expect(await synod('shard allow t/ --depth 1')).to.equal('');
      expect(await synod('shard split t/m')).to.equal('');
      expect(await synod(`group add ${second!}`)).to.equal(`${second!} is in group 2\n`);
      expect(await synod('shard list')).to.match(
        /^FROM +GROUP .*STATE\n"" +1 .*\n"t\/" +1 .*\n"t\/m" +2 .*\n"t0" +1 .*\nmap version \d+\n$/,
      );
      expect(JSON.parse(await synod('shard list --map-version 1 --json'))).to.have.nested.property(
        'shards.length',
        3,
      );
      expect(await synod('shard where t/x/1')).to.equal('2\n');
      const report = await synod('check --prefix t/x --duration 1s --rate 100 --clients 2 --json');
      expect(JSON.parse(report)).to.nested.include({ verdict: 'linearizable', 'transactions.checked': true });
      const keys = (await synod('list t/x')).trim().split('\n');
      expect(keys).to.include('t/x/1');
      const save = `snapshot save ${join(groups.directory, 'backup')} --force`;
      expect(await synod(save)).to.match(new RegExp(`^keys +${keys.length}$`, 'm'));
      expect(await synod('status')).to.include('This is group 1 of 2, with 3 of 4 shards');
      expect(await synod('shard balance off')).to.equal('the balancer is off\n');
      expect(await synod('shard balance plan')).to.equal('the balancer is off\nnothing to do now\n');
      expect(await synod('shard balance on')).to.equal('the balancer is on\n');
      expect(await synod('shard gather t/')).to.equal(
        'the keys with the prefix "t/" are in group 1, without a rule\n',
      );
      expect(await synod('shard list')).to.match(/STATE\n"" +1 .*\nmap/);
      expect(await synod('group drain 2')).to.equal('group 2 is drained\n');
      expect(await synod('group remove 2')).to.include('group 2 is removed');
      await eventually(
        'the removed group fails its health checks',
        async () => (await fetch(`http://${second!}/readyz`)).status === 503,
      );
      expect(groups.replicas(2)[0]!.status().trouble).to.include('this group has been removed');
      expect(await synod('get t/x/1')).to.include('kept');
      expect(await synod(save)).to.match(new RegExp(`^keys +${keys.length}$`, 'm'));
    }));

  it('refuse a drain that does not fit, before any key moves', () =>
    Groups.with({ groups: 2, optionsOf: () => ({ quotaBytes: 5 * 2 ** 20 }) }, async (groups) => {
      const [synod, clerk] = [synodAt(groups), groups.clerk()];
      await groups.allow('t/');
      await groups.join(2);
      await groups.move('t/a/', 1);
      await groups.move('t/b/', 2);
      for (const key of ['a/1', 'a/2', 'a/3', 'b/1', 'b/2', 'b/3'])
        await clerk.put(`t/${key}`, 'x'.repeat(2 ** 20));
      await eventually(
        'the groups have reported their sizes',
        async () =>
          (await groups.call(shards.balance, {})).loads.filter(({ keys }) => keys === 3).length === 2,
      );
      const before = await groups.query();
      expect(await synod('group drain 2')).to.match(
        /^3 .*cannot be drained: its keys need 3.0 MiB.*room for 1.5 MiB.*synod group add/s,
      );
      expect(await groups.query()).to.deep.equal(before);
    }));

  it('advise the replacement of a group that is down, and begin no drain that would prevent it', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      const synod = synodAt(groups);
      await groups.allow('t/');
      await groups.join(2);
      await groups.move('t/a/', 2);
      await groups.stop(2);
      await eventually('the group is listed as down', async () =>
        (await synod('group list')).includes('down'),
      );
      const before = await groups.query();
      for (const line of ['group remove 2', 'group drain 2', 'status'])
        expect((await synod(line)).replaceAll(/\s+/g, ' '), line)
          .to.match(/group 2 does not respond.*synod group add ENDPOINT --as 2/)
          .and.not.include('No action is needed');
      for (const line of ['get t/a/1', 'list t/a/', 'list t/', 'put t/a/1 value'])
        expect(await synod(`${line} --timeout 1s`), line).to.include('group 2 does not respond');
      expect(await groups.query()).to.deep.equal(before);
    }));

  it('name the way forward after wrong input, and change nothing', () =>
    Groups.with(
      { groups: 3, optionsOf: (group) => (group === 2 ? { quotaBytes: 1024 * 1024 } : {}) },
      async (groups) => {
        const synod = synodAt(groups);
        await groups.clerk(3).put('own', 'key');
        expect(await synod('group drain 1')).to.include('synod group add');
        expect(await synod(`group add ${groups.endpoints(1)[0]!}`)).to.include('start a new cluster');
        await groups.allow('t/');
        await groups.join(2);
        const before = await groups.query();
        for (const [line, error] of [
          [`group add ${groups.endpoints(3)[0]!}`, /^3 .*has keys.*empty data directories/],
          [
            `group add ${groups.endpoints(3)[0]!} --as 2`,
            /^3 .*no restore of this release.*restore a backup/,
          ],
          [`group add ${groups.endpoints(3)[0]!} --as 1`, /^3 .*restore a backup/],
          ['shard balance now', /^64 .*on, off, plan/],
          ['group drain 7', /^3 .*no group 7; see `synod group list`/],
          ['group drain 1', /^3 .*synod shard allow ""/],
          ['group remove 2', /^3 .*synod group drain 2/],
          ['shard move t/a/ 7', /^3 .*no group 7/],
          ['shard move t/a/b 2', /^3 .*inside the unit "t\/a\/"/],
          ['shard move other 2', /^3 .*no rule covers "other".*synod shard allow/],
          ['shard move t/a/', /^64 .*--unpin/],
          ['shard split t/b t/a/b', /^3 .*inside the unit/],
          [`shard split t/${'x'.repeat(300)}`, /^3 .*at most 256 bytes/],
          ['shard allow t/a/b --each-key', /^3 .*use the whole unit/],
          ['shard allow u/', /^64 .*--depth/],
          ['shard gather t/a/', /^3 .*no rule for/],
          ['shard list --map-version 99', /^3 .*versions of the map are 0 to/],
        ] as const)
          expect(await synod(line), line).to.match(error);
        expect(await groups.query()).to.deep.equal(before);
        expect(await groups.clerk(3).get('own')).to.equal('key');

        const clerk = groups.clerk();
        for (const key of ['t/big/1', 't/big/2']) await clerk.put(key, 'x'.repeat(700_000));
        expect(await synod('shard move t/big/ 2')).to.match(/^3 .*exceed the quota of group 2/);
        await groups.expectKeyCounts([2, 0]);
        expect(await synod('shard move t/small/ 2')).to.equal(
          'the keys with the prefix "t/small/" are in group 2\n',
        );
        await clerk.put('t/small/1', 'no alarm');
      },
    ));
});

describe('synod import with shards', () => {
  it('loads a file whose keys are in many units and groups', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      const synod = synodAt(groups);
      await groups.allow('t/');
      await groups.join(2);
      await groups.move('t/b/', 2);
      const file = join(groups.directory, 'entries.jsonl');
      const keys = ['plain', 't/a/1', 't/a/2', 't/b/1', 't/b/2', 't/c/1', 'u'];
      const lines = keys.map((key) => `${JSON.stringify({ key, value: key })}\n`).join('');
      await writeFile(file, lines);
      expect(await synod(`import ${file}`)).to.equal('7\n');
      expect(await synod('export')).to.equal(lines);
      expect(await synod('del t/ --prefix')).to.match(/^3 synod: "t.* different units/);

      const { ID } = await etcdAt(groups)(1).leaseGrant({ TTL: 600n, ID: 0n });
      await etcdAt(groups)(1).put(put('t/c/1', 'leased', { lease: ID }));
      expect(await synod(`import ${file}`)).to.match(
        /^3 .*lines 6 to 6 has a lease.*imported 5 keys, up to line 5/,
      );
      expect(await synod(`import ${file} --leased-keys skip`)).to.equal('6\n');
    }));
});
