import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { mutants } from './mutants/all-mutants.js';
import { temporaryDirectory, type TemporaryDirectory } from './processes/temporary-directory.js';

describe('a run of test-all that continues', () => {
  let directory: TemporaryDirectory;
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(() => directory.remove());

  const run = (program: string, line: string) =>
    spawnSync(program, line.split(' '), { encoding: 'utf8', env: { PATH: process.env['PATH'] } });
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory.path, name), text);
    return relative('.', join(directory.path, name));
  };

  it('records only the files without a failed test or hook', () => {
    const files = ['', "it('b', fail)", 'after(fail)'].map((more, index) =>
      write(
        `${index}.cjs`,
        `const fail = () => { throw new Error('the cause'); }; describe('', () => { it('a', () => {}); ${more} })`,
      ),
    );
    const list = write('passed', '');
    const { stdout } = run(
      'node_modules/.bin/mocha',
      `--no-config --parallel --jobs 2 -R build/test/progress-reporter.js -O passed=${list} ${files.join(' ')}`,
    );
    expect(readFileSync(list, 'utf8')).to.equal(`${files[0]}\n`);
    expect(stdout).to.match(/^FAILED +b: the cause$/m);
  });

  it('leaves out the recorded files', () => {
    const list = write('passed', 'build/test/page/dev.test.js\n');
    const { stdout } = run('make', `--dry-run test-page SYNOD_EXHAUSTIVE=1 PASSED=${list}`);
    expect(stdout).to.include('page/shards.test.js').and.not.include('page/dev.test.js');
  });

  it('leaves out the recorded mutants, and those of other folders', () => {
    const inside = mutants.filter(({ edits }) => edits.some(({ file }) => file.startsWith('replica/')));
    const list = write('passed', inside.map(({ name }) => `${name}\n`).join(''));
    const inFolder = (folder: string) =>
      run(process.execPath, `build/test/mutants/run.js --limit 1 --passed ${list} --folder ${folder}`);
    expect(inFolder('src/replica').stdout).to.match(
      new RegExp(`^\n${inside.length} of ${inside.length} as expected`),
    );
    expect(inFolder('src/repl').stderr).to.include('no mutant changes a file below src/repl');
  });
});
