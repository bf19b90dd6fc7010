import { expect } from 'chai';
import { mutants } from './all-mutants.js';
import type { Mutant } from './mutant.js';
import { runTrial } from './trial.js';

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

describe('mutants in a simulation', () => {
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
    const { verdict, check, seeds, unexecuted } = await runTrial({ mutant, firstSeed: 1, seedLimit: 20 });
    expect(verdict, check).to.equal('caught');
    expect(seeds).to.be.within(1, 20);
    expect(unexecuted).to.deep.equal([]);
  });

  it('do not affect the unmodified code', async () => {
    const mutant = { ...named('own-value-chosen'), edits: [] };
    const { verdict, message, seeds } = await runTrial({ mutant, firstSeed: 1, seedLimit: 2 });
    expect(verdict, message).to.equal('survived');
    expect(seeds).to.equal(2);
  });
});

describe('mutants in a test file', () => {
  const mutant = named('long-input-hashed-differently');
  const task = { mutant, firstSeed: 1, seedLimit: 1 };
  /** A task whose mutant runs a statement whenever it hashes a long input. */
  const running = (statement: string) => ({
    ...task,
    mutant: {
      ...mutant,
      edits: mutant.edits.map((edit) => ({ ...edit, replace: `(() => { ${statement} })()` })),
    },
  });

  it('name the case that catches them, which can run alone or be skipped', async () => {
    const failing = running('throw new Error()');
    const { verdict, testCase } = await runTrial(failing);
    const next = await runTrial({ ...failing, skippedCases: [testCase] });
    const alone = await runTrial({ ...failing, onlyCase: next.testCase });
    expect([verdict, next.verdict, alone.verdict]).to.deep.equal(['caught', 'caught', 'caught']);
    expect(alone.testCase).to.equal(next.testCase).and.not.to.equal(testCase);
  });

  it('are not caught by a timeout of mocha', async () => {
    const trial = await runTrial(running("throw Object.assign(new Error(), { code: 'ERR_MOCHA_TIMEOUT' })"));
    expect(trial.verdict).to.equal('timed out');
  });

  it('are not caught by a hang', async () => {
    const trial = await runTrial(
      running('Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)'),
      2000,
    );
    expect(trial.verdict).to.equal('timed out');
  });
});
