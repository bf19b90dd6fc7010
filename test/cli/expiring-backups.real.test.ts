import { expect } from 'chai';
import { cpSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { exitCodes } from '../../src/cli/errors.js';
import { nodeFiles } from '../../src/etcd-data/file.js';
import { put } from '../api/etcd/etcd-client.js';
import { etcdAt } from '../api/shards/three-groups.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { archivedThrough, restore } from '../backup/archive/archived-cluster.js';
import { Groups } from '../support/groups.js';
import { runCommandLine, type CommandResult } from './fake-terminal.js';

describe('while a replica replaces its only backup', () => {
  let directory: TemporaryDirectory;
  let saved: string;
  let backups: string;

  before(async () => {
    directory = await temporaryDirectory();
    [saved, backups] = [join(directory.path, 'saved'), join(directory.path, 'backups')];
    const optionsOf = () => ({ backups: { directory: saved, archive: true } });
    await Groups.with({ groups: 1, replicas: 1, optionsOf }, async (groups) => {
      await archivedThrough(saved, 1);
      await etcdAt(groups)(1).put(put('key', 'value'));
      await archivedThrough(saved, 2);
    });
  });
  after(() => directory.remove());

  function replaceFiles() {
    for (const name of readdirSync(saved)) {
      cpSync(join(saved, name), join(backups, name.replace(/-\d{4}(-\d\d-\d\dT)/, '-2999$1')));
      rmSync(join(backups, name));
    }
  }

  /** Runs a command once for each time that it opens a file, and replaces all files just before that. */
  async function atEachOpen(run: () => Promise<CommandResult>) {
    const original = nodeFiles.open.bind(nodeFiles);
    const results: CommandResult[] = [];
    let opens = 0;
    const open: typeof original = (path, ...rest) => {
      if (path.startsWith(`${backups}/synod-`) && opens++ === results.length) replaceFiles();
      return original(path, ...rest);
    };
    Object.assign(nodeFiles, { open });
    try {
      do {
        rmSync(backups, { recursive: true, force: true });
        cpSync(saved, backups, { recursive: true });
        opens = 0;
        results.push(await run());
      } while (opens >= results.length && results.length < 100);
    } finally {
      Object.assign(nodeFiles, { open: original });
    }
    expect(results.length).to.be.within(3, 99);
    return results;
  }

  for (const command of ['list', 'verify'])
    it(`backup ${command} raises no alarm`, async () => {
      const results = await atEachOpen(() => runCommandLine(['backup', command, backups]));
      expect(results.filter(({ exitCode }) => exitCode !== exitCodes.done)).to.deep.equal([]);
    });

  it('a restore succeeds, or says that files are gone', async () => {
    const results = await atEachOpen(() => restore(directory.path, backups, '--at-revision', '2'));
    for (const { exitCode, stdout, stderr } of results.filter(
      (result) => result.exitCode !== exitCodes.done,
    )) {
      expect([exitCode, stdout], stderr).to.deep.equal([exitCodes.storage, '']);
      expect(stderr).to.match(/were deleted|no such file/);
    }
  });
});
