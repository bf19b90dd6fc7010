import { expect } from 'chai';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { TestProcess } from '../../support/process.js';

const make = (line: string) => new TestProcess(['make', '--dry-run', ...line.split(' ')]).exited;

/** The test files that make would pass to mocha. */
async function filesOf(line: string): Promise<string[]> {
  const { exit, stdout, stderr } = await make(line);
  expect(exit, stderr).to.equal(0);
  return (stdout.match(/(?<=build\/test\/)\S+(?=\.test\.js)/g) ?? []).sort();
}

describe('the selection of tests', () => {
  const gate = 'test test-real test-page test-linux interop';

  it('is the same with each seed, and has the essential faults', async () => {
    const files = await filesOf(gate);
    expect(await filesOf(`${gate} SYNOD_SEED=3000`)).to.deep.equal(files);
    expect(files).to.include.members([
      'correctness/scenarios/durability/power',
      'system/processes/kill-leader',
      'external/compatibility/old-formats.real',
      'external/compatibility/killed.real',
      'backup/archive/restore.real',
      'system/processes/small-heap',
      'correctness/scenarios/shards/shardkv',
    ]);
  });

  it('has the scenarios of each lab in make test', async () => {
    const suites = (await filesOf('test')).flatMap(
      (file) => /\/scenarios\/([a-z-]+)\//.exec(file)?.[1] ?? [],
    );
    expect([...new Set(suites)]).to.deep.equal(['kvpaxos', 'omnipaxos', 'paxos', 'primary-backup', 'view']);
  });

  it('runs each file once in all parts and the targets beside them', async () => {
    const parts = /one of: ([a-z ]+)/.exec((await make('test-all PART=wrong')).stderr)![1]!.split(' ');
    const lines = [
      ...parts.map((part) => `test-all PART=${part}`),
      'apps deploy-test compat test-bench test-machines',
    ];
    const existing = readdirSync('test', { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.test.ts'))
      .map((path) => path.replace('.test.ts', ''));
    expect((await Promise.all(lines.map(filesOf))).flat().sort()).to.deep.equal(existing.sort());
  });

  it('runs a whole part although TEST is set', async () => {
    expect(await filesOf('test-all PART=system TEST=tidy')).to.include('system/linux/full-disk');
  });

  it('fails for a file without a part, and ignores the files that macOS adds', async () => {
    const directory = await temporaryDirectory();
    try {
      mkdirSync(join(directory.path, 'test/new'), { recursive: true });
      for (const name of ['slow-files.txt', 'new/._a.test.ts', 'new/a.test.ts'])
        writeFileSync(join(directory.path, 'test', name), 'a');
      const words = [process.execPath, resolve('scripts/select-tests.js'), 'check-parts'];
      const { exit, stderr } = await new TestProcess(words, {}, { directory: directory.path }).exited;
      expect(stderr).to.equal('scripts/test-parts.js has no part for test/new/a.test.ts\n');
      expect(exit).to.equal(1);
    } finally {
      await directory.remove();
    }
  });

  it('fails if the script does, and for names that select nothing', async () => {
    expect((await make('test SELECT=false')).exit).to.equal(2);
    expect((await make('test-files FILES=test/absent.test.ts')).stderr).to.include('FILES must name');
    expect((await make('test FILES=test/absent.test.ts')).stderr).to.include('FILES must name');
    expect((await make('test-real FILES=test/tidy.test.ts')).stderr).to.include('only test-files takes');
    const mutants = new TestProcess([
      process.execPath,
      'build/test/correctness/mutants/run.js',
      '--folder',
      'src/repl',
    ]);
    expect((await mutants.exited).stderr).to.include('no mutant changes a file below src/repl');
  });
});
