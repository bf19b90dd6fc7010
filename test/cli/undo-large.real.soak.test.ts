import { expect } from 'chai';
import { join } from 'node:path';
import { put, range, remove } from '../api/etcd/etcd-client.js';
import { etcdAt } from '../api/shards/three-groups.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';
import { archivedThrough } from '../backup/archive/archived-cluster.js';
import { runProgram } from '../support/etcd-members.js';
import { Groups } from '../support/groups.js';
import { hangLimitFlags } from '../support/run-client.js';

const shortCount = 100_000;
const longCount = 30;
const keyCount = shortCount + longCount;

describe('the deletion of 100,000 keys with 100 MB', function () {
  this.timeout(1_200_000);

  it('is listed, undone and verified by commands with a heap of 96 MiB', async () => {
    const directory = await temporaryDirectory();
    const archive = join(directory.path, 'backups');
    const optionsOf = () => ({ backups: { directory: archive, archive: true } });
    await Groups.with({ groups: 1, optionsOf }, async (groups) => {
      const client = etcdAt(groups)(1);
      const clerk = groups.clerk();
      const program = [process.execPath, '--max-old-space-size=96', 'build/src/cli/main.js'];
      const synod = (...words: string[]) =>
        runProgram([...program, ...words, ...hangLimitFlags, '--endpoints', groups.endpoints(1).join()]);
      await archivedThrough(archive, 1);
      for (let start = 0; start < shortCount; start += 125) {
        const keys = Array.from(
          { length: 125 },
          (_, index) => `app/${((start + index) * 7919) % shortCount}`,
        );
        await clerk.transaction({ then: keys.map((key) => ({ put: key, value: key.padEnd(500) })) });
      }
      for (let index = 0; index < longCount; index += 1)
        await client.put(put(`app/long/${index}`, 'x'.repeat(1_570_000)));
      const { revision } = (await client.deleteRange(remove('app/', 'app0'))).header!;
      await archivedThrough(archive, revision);
      for (const source of [[], ['--archive', archive]])
        expect(await synod('history', 'app/', '--prefix', ...source)).to.include(
          `${keyCount} keys with the prefix "app/"`,
        );
      await client.compact({ revision, physical: true });

      const undone = await synod(
        'undo',
        'app/',
        '--to',
        `${revision - 1n}`,
        '--archive',
        archive,
        '--yes',
        '--json',
      );
      expect((JSON.parse(undone) as { keys: object[] }).keys).to.have.length(keyCount);
      expect(await clerk.get('app/99999')).to.equal('app/99999'.padEnd(500));
      await archivedThrough(archive, (await client.range(range('any'))).header!.revision);
      expect(JSON.parse(await synod('backup', 'verify', archive, '--json'))).to.include({
        verdict: 'equal',
        keys: keyCount,
      });
    }).finally(() => directory.remove());
  });
});
