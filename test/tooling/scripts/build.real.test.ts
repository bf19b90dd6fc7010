import { expect } from 'chai';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { TestProcess } from '../../support/process.js';

const copied =
  'Makefile synod LICENSE buf.yaml package.json package-lock.json tsconfig.json tsconfig.build.json';
const copiedFolders = 'scripts release clients src gen proto docs/reference';

// Each test continues with the checkout of the one before, because a clean build takes seconds.
describe('the build of a checkout', () => {
  let directory: TemporaryDirectory;
  const pathOf = (name: string) => join(directory.path, name);
  const writtenMs = (name: string) => statSync(pathOf(name)).mtimeMs;

  async function run(...words: string[]) {
    const result = await new TestProcess(words, {}, { directory: directory.path }).exited;
    expect(result.exit, result.stderr).to.equal(0);
    return result;
  }

  before(async () => {
    directory = await temporaryDirectory();
    for (const name of `${copied} ${copiedFolders}`.split(' '))
      cpSync(name, pathOf(name), { recursive: true });
    symlinkSync(resolve('node_modules'), pathOf('node_modules'));
  });
  after(() => directory.remove());

  it('runs once for commands that start together, although a killed build has left its lock', async () => {
    mkdirSync(pathOf('build'));
    writeFileSync(pathOf('build/.lock'), '');
    const results = await Promise.all([1, 2, 3].map(() => run('./synod', '--version')));
    expect(results.filter(({ stderr }) => stderr.includes('building src'))).to.have.length(1);
  });

  it('compiles only edited files for a single test, and brings them into the bundle', async () => {
    const otherMs = writtenMs('build/src/runtime/bytes.js');
    const source = readFileSync(pathOf('src/cli/program.ts'), 'utf8');
    writeFileSync(pathOf('src/cli/program.ts'), `${source}\nconsole.log('edited');\n`);
    writeFileSync(pathOf('src/added.ts'), 'export {};\n');
    await run('make', 'build', 'TEST=any');
    expect((await run('./synod', '--version')).stdout).to.match(/^edited\n/);
    expect(existsSync(pathOf('build/src/added.js'))).to.equal(true);
    expect(writtenMs('build/src/runtime/bytes.js')).to.equal(otherMs);
  });

  it('replaces an incremental build by a clean one for other targets, and then does nothing', async () => {
    writeFileSync(pathOf('build/src/stray.js'), '');
    await run('make', 'build');
    expect(existsSync(pathOf('build/src/stray.js'))).to.equal(false);
    expect((await run('make', 'build')).stderr).to.equal('');
  });

  it('leaves no output of a deleted file, and does not keep a failed build', async () => {
    rmSync(pathOf('src/added.ts'));
    writeFileSync(pathOf('src/broken.ts'), 'export {');
    const failed = await new TestProcess(['make', 'build', 'TEST=any'], {}, { directory: directory.path })
      .exited;
    expect(failed.exit).to.equal(2);
    expect(failed.stderr).to.include('src/broken.ts');
    expect(existsSync(pathOf('build/src/added.js'))).to.equal(false);
    expect(existsSync(pathOf('build/.built'))).to.equal(false);
  });

  it('ends if another one has taken its lock, and is incremental only if no target needs a clean build', async () => {
    rmSync(pathOf('src/broken.ts'));
    const build = new TestProcess(['make', 'build'], {}, { directory: directory.path });
    await build.printed('stderr', /building src/);
    writeFileSync(pathOf('build/.lock'), '"another"');
    expect((await build.exited).stderr).to.include('another build has run while this one was suspended');
    expect(existsSync(pathOf('build/.built'))).to.equal(false);
    rmSync(pathOf('build/.lock'));
    for (const goals of ['build-tests package', 'package TEST=any'])
      expect((await run('make', '--dry-run', ...goals.split(' '))).stdout).not.to.include('--incremental');
  });
});
