import { expect } from 'chai';
import { join } from 'node:path';
import { UndoWriter } from '../../src/backup/undo/write.js';
import { exitCodes } from '../../src/cli/errors.js';
import { put, range, remove } from '../api/etcd/etcd-client.js';
import { etcdAt, watchStream, withGroups } from '../api/shards/three-groups.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';
import { archivedThrough } from '../backup/archive/archived-cluster.js';
import { Groups } from '../support/groups.js';
import { runClient } from '../support/run-client.js';

const undoAt =
  (groups: Groups, group = 1) =>
  (...words: string[]) =>
    runClient(['undo', ...words, '--endpoints', groups.endpoints(group).join()]);
const printedCommand = (stdout: string) => runClient(/^ {2}synod (.*)$/m.exec(stdout)![1]!.split(' '));

describe('synod undo', () => {
  it('previews, then writes only what has not changed since, and can run again', () =>
    withGroups(async (groups, at) => {
      const [client, undo] = [at(1), undoAt(groups)];
      const values = async () =>
        (await client.range(range('t/', 't0'))).kvs.map(
          ({ key, value }) => `${key.toString('latin1')}=${String(value)}`,
        );
      const [live, ended] = [
        await client.leaseGrant({ TTL: 600n, ID: 0n }),
        await client.leaseGrant({ TTL: 600n, ID: 0n }),
      ];
      for (const key of ['other', 't/a/gone', 't/a/same', 't/b/edited', 't/b/late', 't/b/late-gone'])
        await client.put(put(key, 'old'));
      await client.put({ ...put('', 'old'), key: Buffer.from('t/a/\xff', 'latin1') });
      await client.put(put('t/b/leased', 'old', { lease: live.ID }));
      await client.put(put('t/b/lock', 'old', { lease: ended.ID }));
      const target = `${(await client.range(range('\0', '\0'))).header!.revision}`;
      await client.leaseRevoke(ended);
      for (const [key, end] of [
        ['t/a/gone', ''],
        ['t/a/t', 't/a0'],
        ['t/b/leased', ''],
      ] as const)
        await client.deleteRange(remove(key, end));
      for (const key of ['other', 't/b/edited', 't/b/late', 't/b/late-gone', 't/b/new'])
        await client.put(put(key, 'new'));
      const before = await values();

      const preview = await undo('t/', '--to', target);
      expect(preview.stdout).to.include('restore "t/a/gone"\nrestore 0x742f612fff\nrevert "t/b/edited"\n');
      expect(preview.stdout).to.include(
        'skip (its lease has ended) "t/b/lock"\nkeep (created since) "t/b/new"\n',
      );
      expect(preview.stdout).to.include(' --timeout 2m ');
      expect(await values()).to.deep.equal(before);
      await client.put(put('t/b/late', 'later'));
      await client.deleteRange(remove('t/b/late-gone'));
      const watch = watchStream(groups, at(3));
      await watch.create('t/a/gone', '');
      const written = await printedCommand(preview.stdout);
      expect(written.stdout).to.include(
        '3 keys restored, 1 key reverted, 2 keys skipped because of a later change',
      );
      expect([preview.exitCode, written.exitCode]).to.deep.equal([exitCodes.done, exitCodes.refused]);
      expect(written.stderr).to.include('without --seen').and.include('lease');
      const undone = [
        't/a/gone=old',
        't/a/same=old',
        't/a/\xff=old',
        't/b/edited=old',
        't/b/late=later',
        't/b/leased=old',
      ];
      expect(await values()).to.deep.equal([...undone, 't/b/new=new']);
      expect(String((await watch.events(1))[0]!.kv!.value)).to.equal('old');
      expect((await client.range(range('t/b/leased'))).kvs[0]!.lease).to.equal(live.ID);
      expect((await printedCommand(preview.stdout)).stdout).not.to.match(/restore|revert/);

      await undo('t/b/new', '--to', target, '--delete-new', '--yes');
      expect([await values(), await groups.clerk().get('other')]).to.deep.equal([undone, 'new']);
    }));

  it('leaves a key that changes between its listing and its write, and writes the others of its transaction', () =>
    Groups.with({ groups: 1 }, async (groups) => {
      const client = etcdAt(groups)(1);
      const clerk = groups.clerk();
      const key = 'key';
      const revision = Number((await client.put(put('key', 'listed'))).header!.revision);
      await client.put(put('key', 'later'));
      const target = { key, value: 'old', createRevision: 1, modRevision: 1, version: 1 };
      const steps = [
        { key, action: 'restore', target, revision: 0 },
        { key, action: 'revert', target, revision },
        { key, action: 'delete', target: undefined, revision },
      ] as const;
      // The writer does not know these units.
      await groups.allow('after');
      for (const step of steps) {
        const outcomes: string[] = [];
        const report = (_key: string, outcome: string) => Promise.resolve(void outcomes.push(outcome));
        const other = (name: string) => ({ ...steps[0], key: `${name}-${step.action}` });
        await new UndoWriter(clerk, {}, () => undefined, report).write([
          other('before'),
          step,
          other('after'),
        ]);
        expect(outcomes, step.action).to.deep.equal(['restore', 'changed', 'restore']);
      }
      expect(await clerk.get('key')).to.equal('later');
    }));

  it('takes a time or a compacted revision from the archive', async () => {
    const directory = await temporaryDirectory();
    const archive = join(directory.path, 'backups');
    await Groups.with(
      { groups: 1, optionsOf: () => ({ backups: { directory: archive, archive: true } }) },
      async (groups) => {
        const [client, clerk, undo] = [etcdAt(groups)(1), groups.clerk(), undoAt(groups)];
        await archivedThrough(archive, 1);
        await Promise.all(
          Array.from({ length: 250 }, (_, index) => client.put(put(`app/${index}`, `${index}`))),
        );
        const { revision } = (await client.deleteRange(remove('app/0'))).header!;
        const time = new Date(await archivedThrough(archive, revision)).toISOString();
        await Groups.with({ groups: 2 }, async (other) => {
          const stranger = etcdAt(other)(2);
          await Promise.all(Array.from({ length: 260 }, () => stranger.put(put('app/1', 'other'))));
          const { header } = await stranger.put(put('app/1', 'other'));
          const words = ['app/', '--to', time, '--archive', archive, '--yes'];
          for (const isCompacted of [false, true]) {
            if (isCompacted) await stranger.compact({ revision: header!.revision, physical: true });
            const refusal = await undoAt(other, 2)(...words);
            expect(refusal.stderr).to.include('the archive is of another cluster');
            expect(refusal.exitCode).to.equal(exitCodes.refused);
          }
          // Group 1 has the same cluster id as the archive.
          const namesake = await undoAt(other, 1)(...words);
          expect([namesake.exitCode, await other.clerk().get('app/1')]).to.deep.equal([
            exitCodes.refused,
            '',
          ]);
          const id = /--history (\w+)/.exec(namesake.stderr)![1]!;
          expect((await undoAt(other, 1)(...words, '--history', id)).stdout).to.include('249 keys restored');
        });
        for (const to of [time, `${revision}`]) {
          await client.compact({
            revision: (await client.deleteRange(remove('app/', 'app0'))).header!.revision,
            physical: true,
          });
          const { exitCode, stderr } = await undo('app/', '--to', to);
          expect([exitCode, stderr.includes('add --archive')]).to.deep.equal([
            to === time ? exitCodes.usage : exitCodes.refused,
            true,
          ]);
          const { stdout } = await printedCommand(
            (await undo('app/', '--to', to, '--archive', archive)).stdout,
          );
          expect([stdout.split('\n').at(-2), await clerk.get('app/249')]).to.deep.equal([
            '249 keys restored',
            '249',
          ]);
        }
        expect(
          (await undo('app/', '--to', `${revision}`, '--archive', archive, '--seen', '2', '--yes')).stderr,
        ).to.include('revision 2 is compacted');
        expect((await undo('app/', '--to', '0', '--delete-new', '--yes')).stdout).to.include(
          '249 keys deleted',
        );
      },
    ).finally(() => directory.remove());
  });
});
