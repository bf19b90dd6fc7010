import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { mutants } from './all-mutants.js';
import { allEditsOf, applyEdits, CodeHasChanged, type Mutant } from './mutant.js';
import { runTrial } from './trial.js';

const sourceOf = (file: string): string =>
  readFileSync(new URL(`../../src/${file}`, import.meta.url), 'utf8');

const named = (name: string): Mutant => {
  const mutant = mutants.find((candidate) => candidate.name === name);
  if (mutant === undefined) throw new RangeError(`there is no mutant "${name}"`);
  return mutant;
};

/** A mutant that fails when the changed file is loaded. */
const mutantOf = (find: string): Mutant => ({
  ...named('own-value-chosen'),
  edits: [{ file: 'engines/paxos/round.js', find, replace: '' }],
});

const rejectionOf = async (work: Promise<unknown>): Promise<string> => {
  try {
    await work;
  } catch (error) {
    return String(error);
  }
  throw new Error('the mutant ran');
};

describe('mutants', () => {
  it('have unique names', () => {
    const names = mutants.map(({ name }) => name);
    expect(new Set(names).size).to.equal(names.length);
    for (const name of names) expect(name).to.match(/^[a-z]+(-[a-z]+)*$/);
  });

  for (const mutant of mutants) {
    it(`match the current code: ${mutant.name}`, () => {
      expect(mutant.edits).not.to.be.empty;
      const edits = allEditsOf(mutant);
      for (const file of new Set(edits.map((edit) => edit.file))) {
        const source = sourceOf(file);
        const here = edits.filter((edit) => edit.file === file);
        expect(applyEdits(source, here), file).not.to.equal(source);
      }
    });
  }

  it('are rejected if the text is missing or occurs twice', () => {
    const edit = { file: 'a.js', find: 'one', replace: 'two' };
    expect(applyEdits('one', [edit])).to.equal('two');
    expect(() => applyEdits('none here'.replace('one', ''), [edit])).to.throw(CodeHasChanged, '0 times');
    expect(() => applyEdits('one, one', [edit])).to.throw(CodeHasChanged, '2 times');
    expect(() => applyEdits('one', [{ ...edit, find: '' }])).to.throw(CodeHasChanged);
  });

  it('match regardless of indentation and line breaks', () => {
    const edit = { file: 'a.js', find: 'if (a)\n  b($1);', replace: 'c();' };
    expect(applyEdits('x; if (a) \n\t\tb($1); y;', [edit])).to.equal('x; c(); y;');
  });

  for (const [find, count] of [
    ['this text is nowhere', 0],
    ['return', 'many'],
  ] as const) {
    it(`are rejected on load if the text occurs ${count} times`, async () => {
      const message = await rejectionOf(runTrial({ mutant: mutantOf(find), firstSeed: 1, seedLimit: 1 }));
      expect(message).to.include('the code has changed; update the mutant');
      expect(message).to.include('paxos/round.js');
    });
  }

  it('are caught', async () => {
    const mutant = named('own-value-chosen');
    const { caught, check, seeds, unexecuted } = await runTrial({ mutant, firstSeed: 1, seedLimit: 20 });
    expect(caught, check).to.equal(true);
    expect(seeds).to.be.within(1, 20);
    expect(unexecuted).to.deep.equal([]);
  });

  it('do not affect the unmodified code', async () => {
    const mutant = { ...named('own-value-chosen'), edits: [] };
    const { caught, message, seeds } = await runTrial({ mutant, firstSeed: 1, seedLimit: 2 });
    expect(caught, message).to.equal(false);
    expect(seeds).to.equal(2);
  });
});
