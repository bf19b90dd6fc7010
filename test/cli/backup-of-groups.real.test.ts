import { expect } from 'chai';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KVService } from '../../gen/etcdserverpb/rpc.js';
import { listFiles, suffixes } from '../../src/backup/archive/names.js';
import { exitCodes } from '../../src/cli/errors.js';
import { put } from '../api/etcd/etcd-client.js';
import { eventually } from '../api/shards/three-groups.js';
import { restore } from '../backup/archive/archived-cluster.js';
import { Groups } from '../support/groups.js';
import { runClient } from '../support/run-client.js';

const write = async (groups: Groups, key: string, value = '') =>
  Number((await groups.call(KVService.put, put(key, value))).header!.revision);

async function spread(groups: Groups) {
  await groups.allow('t/');
  await groups.join(2);
  await groups.move('t/a/', 2);
}

describe('the backups of several groups', () => {
  it('are verified by the newest, although a stopped member has left older ones', () => {
    let directory = '';
    const prepare = (parent: string) => Promise.resolve(void (directory = join(parent, 'backups')));
    const optionsOf = (group: number) =>
      group === 1 ? { backups: { directory, intervalMs: 500, keep: 1000 } } : {};
    const saved = () => listFiles(directory, suffixes.backup).catch(() => []);
    const verify = async () => {
      const { exitCode, stdout } = await runClient(['backup', 'verify', directory, '--json']);
      return { exitCode, ...(JSON.parse(stdout) as object) };
    };
    return Groups.with({ groups: 2, replicas: 3, prepare, optionsOf }, async (groups) => {
      await spread(groups);
      await eventually('member 3 has a backup', async () =>
        (await saved()).some(({ owner }) => owner.endsWith('-3-')),
      );
      await groups.stop(1, groups.replicas(1).slice(2));
      await write(groups, 't/a/1', 'intact');
      const writtenMs = Date.now();
      await eventually('a backup has the write', async () =>
        (await saved()).some(({ timeMs }) => timeMs > writtenMs),
      );
      await groups.stop(1);
      const intact = await verify();
      for (const { path } of await saved())
        await writeFile(path, (await readFile(path, 'latin1')).replace('intact', 'broken'), 'latin1');
      expect(await verify()).to.include({ exitCode: exitCodes.storage, verdict: 'damaged', keys: 0 });
      expect(intact).to.include({ exitCode: 0, keys: 1 });
    });
  });

  it('are complete through the revision before the one that they name', () =>
    Groups.with({ groups: 2 }, async (groups) => {
      async function expectRestored(lead: number, ...words: string[]) {
        for (const format of ['synod', 'etcd']) {
          const written = await write(groups, 'key');
          const path = join(groups.directory, `${format}-${written}`);
          await runClient([
            'snapshot',
            'save',
            path,
            '--format',
            format,
            '--endpoints',
            groups.endpoints(1).join(),
          ]);
          const missing = await write(groups, 't/a/1');
          const { field } = await restore(groups.directory, path, '--bump-revision', '0', ...words);
          const completeThrough = Number(field('completeThrough'));
          expect(completeThrough).to.be.within(written, missing - 1);
          expect(Number(field('revision'))).to.equal(completeThrough + lead);
        }
      }
      await expectRestored(0);
      await spread(groups);
      await expectRestored(1);
      await expectRestored(2, '--group', '2');
    }));
});
