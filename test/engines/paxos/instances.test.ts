import { expect } from 'chai';
import * as fc from 'fast-check';
import { Instances } from '../../../src/engines/paxos/instances.js';
import { InvariantViolation } from '../../../src/replicated-log/errors.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { ballotOf, valueOf } from '../../support/paxos-values.js';
import { thrown } from '../../support/rejection.js';

const decided = { phase: 'decided', value: valueOf('value') } as const;
const ballot = ballotOf(1, 1);
const promised = { phase: 'open', promised: ballot, vote: undefined } as const;
const voted = { phase: 'open', promised: ballot, vote: { ballot, value: valueOf('value') } } as const;

type Event =
  | { readonly kind: 'promise' | 'vote' | 'decide' | 'meet'; readonly slot: number }
  | { readonly kind: 'truncate'; readonly floor: number };

const events: fc.Arbitrary<Event[]> = fc.array(
  fc.oneof(
    {
      weight: 9,
      arbitrary: fc.record({
        kind: fc.constantFrom('promise' as const, 'vote' as const, 'decide' as const, 'meet' as const),
        slot: fc.nat(12),
      }),
    },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('truncate' as const), floor: fc.nat(15) }) },
  ),
  { maxLength: 40 },
);

/** Reference model: derives everything from sets of slots. */
class NaiveInstances {
  readonly observed = new Set<number>();
  readonly accepted = new Set<number>();
  readonly decided = new Set<number>();
  floor = 0;

  get max(): number | undefined {
    return this.observed.size === 0 ? undefined : Math.max(...this.observed);
  }

  get reach(): number | undefined {
    const reach = Math.max(this.floor - 1, ...this.accepted);
    return reach < 0 ? undefined : reach;
  }

  get decidedThrough(): number | undefined {
    let through = -1;
    while (through + 1 < this.floor || this.decided.has(through + 1)) through += 1;
    return through < 0 ? undefined : through;
  }

  get held(): number[] {
    return [...this.observed].filter((slot) => slot >= this.floor);
  }
}

describe('Instances', () => {
  it('match a reference model that keeps sets of slots', async () => {
    await fc.assert(
      fc.property(events, (sequence) => {
        const instances = new Instances();
        const naive = new NaiveInstances();
        for (const event of sequence) {
          if (event.kind === 'truncate') {
            if (event.floor < naive.floor) continue;
            instances.discardBelow(event.floor, event.floor, 0);
            naive.floor = event.floor;
          } else {
            const { kind, slot } = event;
            if (slot < naive.floor) continue;
            const before = instances.getOrCreate(slot).acceptor;
            naive.observed.add(slot);
            if (kind === 'decide') {
              instances.updateAcceptor(slot, decided);
              naive.decided.add(slot);
              naive.accepted.add(slot);
            } else if (kind === 'vote' && before.phase === 'open') {
              instances.updateAcceptor(slot, voted);
              naive.accepted.add(slot);
            } else if (kind === 'promise' && before.phase === 'open' && before.vote === undefined) {
              instances.updateAcceptor(slot, promised);
            }
          }
          const { floor, max, reach, decidedThrough, held } = naive;
          expect({
            floor: instances.floor,
            max: instances.max,
            reach: instances.highestAccepted,
            decidedThrough: instances.decidedThrough,
            size: instances.size,
          }).to.deep.equal({ floor, max, reach, decidedThrough, size: held.length });
          const [first, last] = [floor + 2, floor + 5];
          expect(instances.slotsBetween(first, last)).to.deep.equal(
            held.filter((slot) => slot >= first && slot <= last).sort((left, right) => left - right),
          );
          const undecided = held.filter((slot) => !naive.decided.has(slot));
          expect(instances.open().map(([slot]) => slot)).to.deep.equal(
            undecided.sort((left, right) => left - right),
          );
        }
      }),
      { numRuns: 500 },
    );
  });

  it('are created on first use and found again', () => {
    const instances = new Instances();
    expect(instances.find(3)).to.equal(undefined);
    expect(instances.size).to.equal(0);
    const instance = instances.getOrCreate(3);
    expect(instances.getOrCreate(3)).to.equal(instance);
    expect(instances.find(3)).to.equal(instance);
    expect(instances.size).to.equal(1);
  });

  it('cannot be created below the floor', () => {
    const instances = new Instances();
    instances.discardBelow(4, 4, 0);
    expect(thrown(() => instances.getOrCreate(3), RangeError).message).to.include('slot 3');
    thrown(() => instances.updateAcceptor(3, decided), RangeError);
    expect(instances.find(3)).to.equal(undefined);
    expect(instances.size).to.equal(0);
  });

  it('abort the proposers of truncated slots only', () => {
    const instances = new Instances();
    const proposers = [2, 3, 4].map((slot) => {
      const proposing = new Cancellation();
      instances.getOrCreate(slot).proposing = proposing;
      return proposing;
    });
    instances.discardBelow(4, 9, 0);
    expect(proposers.map(({ aborted }) => aborted)).to.deep.equal([true, true, false]);
    expect(instances.find(3)).to.equal(undefined);
    expect(instances.find(4)).to.not.equal(undefined);
  });

  it('keep max after truncation', () => {
    const instances = new Instances();
    instances.getOrCreate(7);
    instances.discardBelow(9, 9, 0);
    expect(instances.max).to.equal(7);
    expect(instances.size).to.equal(0);
  });

  it('refuse to truncate past min or to lower the floor', () => {
    const instances = new Instances();
    thrown(() => instances.discardBelow(5, 4, 4), InvariantViolation);
    instances.discardBelow(4, 4, 0);
    thrown(() => instances.discardBelow(3, 4, 0), InvariantViolation);
    expect(instances.floor).to.equal(4);
  });

  it('reject a transition that violates an invariant and keep their state', () => {
    const instances = new Instances();
    instances.updateAcceptor(2, decided);
    thrown(() => instances.updateAcceptor(2, promised), InvariantViolation);
    expect(instances.find(2)?.acceptor).to.equal(decided);
  });
});
