import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import { filesOf, kindOf, toolsOf } from './files.js';

describe('the files of a target', () => {
  it('are all files for test-all, except those that need a root lab or other machines', () => {
    const existing = readdirSync('test', { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.test.ts') && !path.includes('/._'))
      .map((path) => path.replace('.test.ts', ''));
    const selected = filesOf('test-all', []);
    expect(new Set(selected).size).to.equal(selected.length);
    const others = existing.filter((name) => !selected.includes(name));
    expect([...new Set(others.map((name) => name.split('/', 2).join('/')))]).to.have.members([
      'system/deploy',
      'system/machines',
    ]);
  });

  it('have the scenarios of each lab in make test, and need no tool', () => {
    const files = filesOf('test', []);
    const suites = files.flatMap((name) => /\/scenarios\/([a-z-]+)\//.exec(name)?.[1] ?? []);
    expect([...new Set(suites)]).to.deep.equal(['kvpaxos', 'omnipaxos', 'paxos', 'primary-backup', 'view']);
    expect(toolsOf(files)).to.deep.equal([]);
    expect([...new Set(files.map(kindOf))]).to.have.members(['deterministic', 'lab']);
  });

  it('have the essential faults in the gate, which needs no git history and no application', () => {
    expect(toolsOf(filesOf('test-real', [])))
      .not.to.include('releases')
      .and.not.include('apps');
    expect(filesOf('test-real', [])).to.include.members([
      'correctness/scenarios/durability/power',
      'system/processes/kill-leader',
      'external/compatibility/old-formats.real',
      'external/compatibility/killed.real',
      'backup/archive/restore.real',
      'system/processes/small-heap',
      'correctness/scenarios/shards/shardkv',
    ]);
  });

  it('are named by a pattern, a folder, a name without its suffix, or a path', () => {
    expect(filesOf('test', ['runner/run', 'test/tidy.test.ts'])).to.deep.equal(['runner/run.real', 'tidy']);
    expect(filesOf('test', ['engines/**'])).to.include('engines/paxos/crashes');
    for (const folder of ['engines', 'test/engines/'])
      expect(filesOf('test', [folder])).to.deep.equal(filesOf('test', ['engines/**']));
    expect(() => filesOf('test', ['tidy', 'absent'])).to.throw('TEST=absent matches no test file');
  });
});
