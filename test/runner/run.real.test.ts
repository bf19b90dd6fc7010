import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { TestProcess } from '../support/process.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';

describe('the runner of the tests', () => {
  let directory: TemporaryDirectory;
  const pathOf = (name: string) => join(directory.path, name);
  const git = (line: string) =>
    execFileSync('git', line.split(' '), { cwd: directory.path, stdio: 'ignore' });
  const lastLine = (text: string) => text.trimEnd().split('\n').at(-1);
  const start = (target: string) =>
    new TestProcess(
      [process.execPath, resolve('build/test/runner/run.js'), target],
      {},
      { directory: directory.path },
    );

  function write(name: string, text: string): void {
    mkdirSync(dirname(pathOf(name)), { recursive: true });
    writeFileSync(pathOf(name), text);
  }

  function addTest(name: string, code: string): void {
    write(`test/${name}.test.ts`, '');
    write(`build/test/${name}.test.js`, `const fs = require('node:fs'); ${code}`);
  }

  beforeEach(async () => {
    directory = await temporaryDirectory();
    symlinkSync(resolve('node_modules'), pathOf('node_modules'));
    write('test/slow-files.txt', '');
    write('.gitignore', 'build\nnode_modules\n');
  });
  afterEach(() => directory.remove());

  it('runs all files after a failure, and fails for a file without a test, a root hook and a crash', async () => {
    addTest('wrong', "it('adds', () => { throw new Error('3 is not 4'); })");
    addTest('empty', '');
    addTest('unloadable', "throw new Error('no such module')");
    addTest('hook', "it('passes', () => {}); after(() => { throw new Error('a rejection'); })");
    addTest(
      'correctness/scenarios/paxos/later',
      "it('passes', () => fs.writeFileSync('build/crashes/1.log', 'abort'))",
    );
    write('build/crashes/earlier.log', '');
    const { exit, stdout } = await start('test').exited;
    expect(exit).to.equal(1);
    expect(stdout).to.include('FAILED wrong: adds: 3 is not 4\n');
    expect(stdout).to.include('FAILED empty: no test of this file has run\n');
    expect(stdout).to.match(/^FAILED unloadable: .*no such module$/m);
    expect(stdout).to.match(/^FAILED hook: .*a rejection$/m);
    expect(stdout).to.include('FAILED build/crashes/1.log').and.not.include('earlier.log');
    expect(lastLine(stdout)).to.match(/^5 files, seed \d+, [\d.]+ min: 2 passed, 5 failed$/);
  });

  it('reports a dead worker before the other files have ended', async () => {
    addTest('dies', "it('dies', () => process.kill(process.pid, 'SIGKILL'))");
    addTest('waits', `it('waits', (done) => {}).timeout(${2 * hangLimitMs})`);
    const runner = start('test');
    await until(
      'the death is reported',
      hangLimitMs,
      () => /mocha +0 passed, 1 FAILED/.test(runner.stdout) || undefined,
    );
    runner.kill('SIGTERM');
    expect((await runner.exited).exit).to.equal(1);
  });

  it('continues an interrupted run with its seed and its failures, unless the source has changed', async () => {
    const note =
      "fs.appendFileSync('build/runs', `${process.env.SYNOD_SEED} ${process.env.SYNOD_EXHAUSTIVE}\\n`)";
    addTest('first.real', `it('fails', () => { ${note}; throw new Error('once'); })`);
    addTest(
      'second',
      `it('waits', (done) => { ${note}; if (fs.existsSync('build/go-on')) done(); else fs.writeFileSync('build/waits', ''); }).timeout(${hangLimitMs})`,
    );
    git('init');
    git('-c user.name=test -c user.email=test@example.com commit --allow-empty --message first');
    const runs = () => readFileSync(pathOf('build/runs'), 'utf8').trimEnd().split('\n');

    const interrupted = start('test-all');
    await until('the second file runs', hangLimitMs, () => existsSync(pathOf('build/waits')) || undefined);
    interrupted.kill('SIGTERM');
    expect((await interrupted.exited).exit).to.equal(1);
    write('build/go-on', '');

    write('edited', '');
    expect((await start('test-all').exited).stdout).not.to.include('continuing');
    rmSync(pathOf('edited'));

    const { exit, stdout } = await start('test-all').exited;
    const seed = /^SYNOD_SEED=(\d+)$/m.exec(interrupted.stdout)![1];
    expect(exit).to.equal(1);
    expect(lastLine(stdout)).to.match(new RegExp(`^2 files, seed ${seed}, .*: 1 passed, 1 failed$`));
    expect(runs().map((line) => line === `${seed} 1`)).to.deep.equal([true, true, false, false, true]);
  });
});
