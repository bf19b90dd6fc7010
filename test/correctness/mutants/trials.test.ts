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
