import { expect } from 'chai';
import { appendFileSync, globSync, mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Journal } from './journal.js';
import type { Mutant } from './mutant.js';
import type { Task } from './report.js';
import { search, type Detector } from './search.js';
import type { Trial } from './trial.js';

const simulated: Mutant = { name: 'a', rule: '', engine: 'paxos', edits: [] };
const tested: Mutant = { ...simulated, detectedBy: 'file' };
const survived: Trial = {
  verdict: 'survived',
  check: '',
  message: '',
  seed: 1,
  testCase: '',
  seeds: 1,
  seconds: 0,
  unexecuted: [],
};

/** Searches ten seeds. The trials have the given results, and any further one survives. */
async function searchWith(mutant: Mutant, recorded: Detector | undefined, results: Partial<Trial>[]) {
  const tasks: Omit<Task, 'mutant'>[] = [];
  const { verdict } = await search(mutant, recorded, 10, ({ mutant: _, ...task }) => {
    tasks.push(task);
    return Promise.resolve({ ...survived, ...results.shift() });
  });
  return { verdict, tasks };
}

describe('the search for what catches a mutant', () => {
  it('runs only the recorded case if that catches it', async () => {
    expect(await searchWith(tested, 'a case', [{ verdict: 'caught' }])).to.deep.equal({
      verdict: 'caught',
      tasks: [{ firstSeed: 1, seedLimit: 1, onlyCase: 'a case' }],
    });
  });

  it('tries all seeds after a stale one, and continues behind a hang', async () => {
    const results: Partial<Trial>[] = [{}, { verdict: 'timed out', seed: 4 }, { verdict: 'caught' }];
    expect(await searchWith(simulated, 7, results)).to.deep.equal({
      verdict: 'caught',
      tasks: [
        { firstSeed: 7, seedLimit: 1 },
        { firstSeed: 1, seedLimit: 10 },
        { firstSeed: 5, seedLimit: 6 },
      ],
    });
  });

  it('reports a timeout if no other case fails', async () => {
    expect(await searchWith(tested, undefined, [{ verdict: 'timed out', testCase: 'slow' }])).to.deep.equal({
      verdict: 'timed out',
      tasks: [
        { firstSeed: 1, seedLimit: 1 },
        { firstSeed: 1, seedLimit: 1, skippedCases: ['slow'] },
      ],
    });
  });
});

describe('the journal of the mutants', () => {
  it('keeps results through a torn line, but not through a change of the build', () => {
    using build = mkdtempDisposableSync(join(tmpdir(), 'synod-mutants-'));
    const source = join(build.path, 'src', 'a.js');
    mkdirSync(join(build.path, 'src'));
    writeFileSync(source, 'one');
    new Journal(build.path).add('before', survived);
    for (const file of globSync(join(build.path, 'mutants', '*'))) appendFileSync(file, '\n["torn",{');
    new Journal(build.path).add('after', survived);
    const journal = new Journal(build.path);
    const found = ['before', 'torn', 'after'].map((key) => journal.get(key));
    expect(found).to.deep.equal([survived, undefined, survived]);
    writeFileSync(source, 'two');
    expect(new Journal(build.path).get('before')).to.equal(undefined);
  });
});
