import { expect } from 'chai';
import type { LeaseCommand, Result } from '../../src/state/operation.js';
import { LeaseRenewals } from '../../src/replica/lease-renewals.js';
import { FakeClock, turns } from '../support/fake-clock.js';
import { rejection } from '../support/rejection.js';

describe('LeaseRenewals', () => {
  let clock: FakeClock;
  let proposed: LeaseCommand[];
  let answer: (command: LeaseCommand) => Promise<Result>;
  let renewals: LeaseRenewals;

  /** Only leases with even ids exist. */
  const renew = (command: LeaseCommand): Promise<Result> => {
    if (command.kind !== 'renew-leases') throw new Error('expected a renewal');
    return Promise.resolve({ kind: 'leases-renewed', ids: command.ids.filter((id) => Number(id) % 2 === 0) });
  };

  beforeEach(() => {
    clock = new FakeClock();
    proposed = [];
    answer = renew;
    renewals = new LeaseRenewals(clock, (command) => {
      proposed.push(command);
      return answer(command);
    });
  });

  it('proposes the first at once, and all that follow within 50 ms together', async () => {
    expect(await renewals.renew('2')).to.equal(true);
    const later = ['4', '5', '4'].map((id) => renewals.renew(id));
    await turns();
    expect(proposed).to.have.length(1);
    clock.advance(50);
    expect(await Promise.all(later)).to.deep.equal([true, false, true]);
    expect(proposed).to.deep.equal([
      { kind: 'renew-leases', ids: ['2'] },
      { kind: 'renew-leases', ids: ['4', '5'] },
    ]);
  });

  it('has one proposal under way, and goes on after one that failed', async () => {
    let fail: (error: Error) => void = () => undefined;
    answer = () => new Promise((_, reject) => (fail = reject));
    const failing = rejection(renewals.renew('2'), Error);
    await turns();
    answer = renew;
    const next = renewals.renew('4');
    clock.advance(1000);
    await turns();
    expect(proposed).to.have.length(1);
    fail(new Error('outcome unknown'));
    expect((await failing).message).to.equal('outcome unknown');
    expect(await next).to.equal(true);
  });
});
