import { expect } from 'chai';
import { existsSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { restoreSnapshot } from '../../../src/backup/restore/restore.js';
import { etcdAt } from '../../api/shards/three-groups.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { Groups } from '../../support/groups.js';
import { fixturesDirectory, unpack } from './fixture.js';
import { generations } from './releases.js';
import { fixtureGroups, writeOnce } from './shards-fixture.js';

describe('groups of an earlier version', () => {
  for (const generation of generations.map(({ folder }) => `${folder}/leased-shards`)) {
    const fixture = join(fixturesDirectory, generation);
    if (!existsSync(fixture)) continue;
    for (const path of [`${fixture}.synod`, `${fixture}.etcd`].filter((name) => existsSync(name)))
      it(`are restored one by one from their backup (${basename(path)} of ${generation})`, async () => {
        const directory = await temporaryDirectory();
        const restore = async (group: number) => {
          const place = { id: 1, peers: [{ id: 1, address: '127.0.0.1:1' }], engine: 'omnipaxos' };
          return (
            await restoreSnapshot({ ...place, path, group, dataDirectory: join(directory.path, `${group}`) })
          ).keys;
        };
        expect(await Promise.all([1, 2].map(restore)).finally(() => directory.remove())).to.deep.equal([
          3, 2,
        ]);
      });
    it(`complete their move at new addresses, with history and request ids (${generation})`, () =>
      Groups.with(
        { ...fixtureGroups, prepare: (directory) => unpack(fixture, directory) },
        async (groups) => {
          const expected: unknown = JSON.parse(readFileSync(`${fixture}.json`, 'utf8'));
          expect(await groups.join(2)).to.deep.equal([2]);
          await groups.settled();
          await groups.expectKeyCounts([2, 5]);
          const client = etcdAt(groups)(2);
          await client.leaseRevoke((await client.leaseLeases({})).leases[0]!);
          await groups.expectKeyCounts([1, 3]);
          expect(await writeOnce(groups)).to.deep.equal(expected);
          await groups.move('', 1);
          expect(await writeOnce(groups)).to.deep.equal(expected);
        },
      ));
  }
});
