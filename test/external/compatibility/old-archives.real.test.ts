import { expect } from 'chai';
import { join } from 'node:path';
import { AuthService } from '../../../gen/etcdserverpb/rpc.js';
import { put, range } from '../../api/etcd/etcd-client.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { restore } from '../../backup/archive/archived-cluster.js';
import { callAt } from '../../support/users.js';
import { fixturesDirectory, unpack } from './fixture.js';

describe('an archive of format 1, whose replica was killed once', () => {
  for (const [target, keys] of [
    [
      ['--at-revision', '3'],
      ['first=1', 'leased=2'],
    ],
    [
      ['--at', '2026-12-31T15:48:22Z'],
      ['leased=2', 'second=3'],
    ],
  ] as const)
    it(`is restored ${target.join(' ')}, and the cluster takes writes`, async () => {
      const directory = await temporaryDirectory();
      try {
        const archive = join(directory.path, 'archive');
        await unpack(join(fixturesDirectory, 'release-960a6d5d/archive'), archive);
        const restored = await restore(directory.path, archive, ...target);
        await restored.use(async (client, address) => {
          const { kvs } = await client.range(range('\0', '\0'));
          expect(kvs.map(({ key, value }) => `${String(key)}=${String(value)}`)).to.deep.equal(keys);
          if (target[0] === '--at')
            expect((await callAt(address)(AuthService.roleList, {})).roles).to.deep.equal(['reader']);
          const { lease } = kvs.find(({ key }) => String(key) === 'leased')!;
          await client.put(put('later', '4', { lease }));
        });
      } finally {
        await directory.remove();
      }
    });
});
