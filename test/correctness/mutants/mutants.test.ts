import { expect } from 'chai';
import { existsSync, readFileSync } from 'node:fs';
import { mutants } from './all-mutants.js';
import { allEditsOf, applyEdits, CodeHasChanged } from './mutant.js';

const sourceOf = (file: string): string =>
  readFileSync(new URL(`../../../src/${file}`, import.meta.url), 'utf8');

describe('mutants', () => {
  it('have unique names', () => {
    const names = mutants.map(({ name }) => name);
    expect(new Set(names).size).to.equal(names.length);
    for (const name of names) expect(name).to.match(/^[a-z]+(-[a-z]+)*$/);
  });

  it('name only test files that exist', () => {
    const names = mutants.flatMap(({ detectedBy }) => detectedBy ?? []);
    expect(names.filter((name) => !existsSync(`test/${name}.test.ts`))).to.deep.equal([]);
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
});
