import { expect } from 'chai';
import { isExhaustive } from '../../support/run-settings.js';
import { visitAllStates } from './vote-model.js';

describe('the model of decisions by followers', () => {
  it('is safe in every state of two ballots', () => {
    expect(visitAllStates({ slots: 1, ballots: 2 })).to.be.above(10_000);
  });

  if (isExhaustive)
    it('is safe in every state of two ballots and two slots', () => {
      expect(visitAllStates({ slots: 2, ballots: 2 })).to.be.above(1_000_000);
    }).timeout(20 * 60_000);

  for (const [mistake, ballots, violation] of [
    ['report before the sync', 1, 'no durable majority'],
    ['own vote before the sync', 1, 'no durable majority'],
    ['report of another ballot', 2, 'no durable majority'],
    ['read ignores reports', 1, 'stale'],
    ['read trusts the decided index', 1, 'stale'],
    ['read trusts a damaged log', 1, 'stale'],
    ['damaged log drops reports', 1, 'stale'],
  ] as const) {
    it(`finds the mistake "${mistake}"`, () => {
      expect(() => visitAllStates({ slots: 1, ballots, mistake })).to.throw(violation);
    });
  }
});
