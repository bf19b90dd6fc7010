import { expect } from 'chai';
import { readFile, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { openDirectory } from '../../src/nodejs/directory.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';

describe('new files', () => {
  let parent: TemporaryDirectory;
  beforeEach(async () => (parent = await temporaryDirectory()));
  afterEach(() => parent.remove());

  it('belong to one user, like their directory', async () => {
    const path = join(parent.path, 'data', 'replica');
    const disk = await openDirectory(path);
    await (await disk.open('file', { create: true })).close();
    const modes = [join(path, '..'), path, join(path, 'file')].map(async (each) => (await stat(each)).mode);
    expect((await Promise.all(modes)).map((mode) => (mode & 0o777).toString(8))).to.deep.equal([
      '700',
      '700',
      '600',
    ]);
  });

  it('replace a link of this name, and do not follow it', async () => {
    const disk = await openDirectory(parent.path);
    const victim = join(parent.path, 'victim');
    await writeFile(victim, 'kept');
    await symlink(victim, join(parent.path, 'file.tmp'));
    const file = await disk.open('file.tmp', { create: true });
    await file.write(0, Buffer.from('new'));
    await file.close();
    expect(await readFile(victim, 'utf8')).to.equal('kept');
    expect(await readFile(join(parent.path, 'file.tmp'), 'utf8')).to.equal('new');
  });
});
