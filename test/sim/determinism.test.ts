import { expect } from 'chai';
import { simulateTwice, type Simulate } from '../../src/sim/determinism.js';
import { simulate, type Outcome } from '../../src/sim/simulate.js';
import { outcomeOf } from './outcomes.js';

/** Simulates runs with these trace lines, one after the other. */
function runs(...traces: readonly (readonly string[])[]): Simulate {
  let run = 0;
  return (options) => {
    const lines = traces[run % traces.length]!;
    run += 1;
    for (const line of lines) options.onTraceLine?.(line);
    return Promise.resolve(outcomeOf(options, { traceHash: lines.join(' ') }));
  };
}

const seven = { engine: 'paxos', seed: 7 } as const;

/** Simulates one step from within a callback. */
const oneStep = async (call: (callback: () => void) => void): Promise<string> => {
  const outcome = await new Promise<Outcome>((resolve, reject) => {
    call(() => void simulate({ ...seven, steps: 1 }).then(resolve, reject));
  });
  return outcome.traceHash;
};

describe('simulating a seed twice', () => {
  it('has the same first step from any calling context', async () => {
    expect(await oneStep(setImmediate)).to.equal(await oneStep(queueMicrotask));
  });

  it('returns the outcome of the first run if both are equal', async () => {
    const outcome = await simulateTwice(seven, runs(['a', 'b']));
    expect(outcome).to.deep.include({ verdict: { kind: 'passed' }, traceHash: 'a b' });
  });

  const differences: readonly (readonly [string, readonly string[], readonly string[], RegExp])[] = [
    [
      'a different line',
      ['a', 'b', 'c'],
      ['a', 'x', 'y'],
      /line 2 of the trace is "b" in one run and "x" in the other$/,
    ],
    ['a missing line', ['a', 'b'], ['a'], /line 2 of the trace is "b" in one run and none in the other$/],
    ['an additional line', ['a'], ['a', 'b'], /line 2 of the trace is none in one run and "b" in the other$/],
  ];
  for (const [name, first, second, pattern] of differences) {
    it(`fails, and names ${name}`, async () => {
      const { verdict, traceHash } = await simulateTwice(seven, runs(first, second));
      expect(traceHash).to.equal(first.join(' '));
      expect(verdict).to.include({ kind: 'failed', check: 'determinism' });
      expect(verdict).to.have.property('message').that.matches(pattern);
    });
  }

  it('reports a difference that does not recur', async () => {
    const { verdict } = await simulateTwice(seven, runs(['a'], ['b'], ['a'], ['a']));
    expect(verdict).to.have.property('message').that.contains('two more had identical traces');
  });

  it('passes on the trace lines of the first run only', async () => {
    const lines: string[] = [];
    await simulateTwice({ ...seven, onTraceLine: (line) => lines.push(line) }, runs(['a', 'b']));
    expect(lines).to.deep.equal(['a', 'b']);
  });
});
