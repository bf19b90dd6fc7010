import { expect } from 'chai';
import type { ImportAction } from '../../src/state/import/steps.js';
import { DrivenState, putting, transaction } from './driven-state.js';

describe('users in the replicated state', () => {
  let driven: DrivenState;

  beforeEach(() => {
    driven = new DrivenState();
    driven.change('add-role', { role: 'shop' });
    driven.change('grant-permission', { role: 'shop', permission: { type: 2, key: 'shop/', end: 'shop0' } });
    driven.change('add-user', { user: 'shop', passwordHash: 'hash' });
    driven.change('grant-role', { user: 'shop', role: 'shop' });
  });

  it('reject a write that a withdrawal overtook for good, and keep the result of one that ran', () => {
    const issue = (key: string) => driven.issue(transaction(putting(key)), 'shop');
    const [early, late] = [issue('shop/a'), issue('shop/b')];
    const result = driven.apply(early);
    for (const action of ['revoke-role', 'grant-role'] as const) {
      driven.change(action, { user: 'shop', role: 'shop' });
      expect(driven.apply(early)).to.deep.equal(result);
      expect(driven.apply(late)).to.include({ refusal: 'rights-changed' });
    }
    expect(driven.state.store.size).to.equal(1);
  });

  it('deny the use of a lease that has gained a foreign key since the check', () => {
    driven.run({ kind: 'grant-lease', id: '7', ttlSeconds: 9 });
    const writes = [
      driven.issue({ kind: 'revoke-lease', id: '7' }, 'shop'),
      driven.issue(transaction(putting('shop/a', '', '7')), 'shop'),
    ];
    driven.run(transaction(putting('foreign', '', '7')));
    for (const write of writes) expect(driven.apply(write)).to.include({ outcome: 'permission-denied' });
  });

  it('fill many chunks of a snapshot up to their limit, and count in the digest', () => {
    const results = Array.from({ length: 45 }, (_, index) =>
      driven.change('add-role', { role: `${index}`.padEnd(100_000, '\xff') }),
    );
    expect(results.at(-1)).to.include({ outcome: 'auth-full' });
    const [{ administration }, digest] = [driven.state, driven.state.digest()];
    driven.reload();
    expect(driven.state.administration.auth.roles.size).to.equal(42);
    expect(driven.state.administration).to.deep.equal(administration);
    expect(driven.state.digest()).to.deep.equal(digest);
    driven.change('delete-user', { user: 'shop' });
    expect(driven.state.digest().subarray(140)).not.to.deep.equal(digest.subarray(140));
  });
});

describe('an import into the replicated state', () => {
  let driven: DrivenState;
  const step = (number: number, action: ImportAction, run = 'first') =>
    driven.apply({ kind: 'import', run, number, action });
  const change = (key: string, createRevision: number, modRevision: number, version: number) => ({
    key,
    value: key,
    createRevision,
    modRevision,
    version,
    lease: '7',
  });
  const begin = { kind: 'begin', compactRevision: 10 } as const;
  const changes = (isComplete: boolean, ...list: ReturnType<typeof change>[]) =>
    ({ kind: 'changes', changes: list, isComplete }) as const;

  beforeEach(() => (driven = new DrivenState()));

  it('survives a snapshot and a copy of each step, also within a revision, and expires no lease', () => {
    const overtaken = driven.issue(transaction(putting('stray')));
    const actions: ImportAction[] = [
      begin,
      changes(false, change('a', 2, 5, 3), change('b', 3, 10, 4)),
      changes(false, change('a', 2, 11, 4)),
      { kind: 'leases', leases: [{ id: '7', ttlSeconds: 5 }] },
      changes(true, change('c', 11, 11, 1)),
      { kind: 'finish', auth: driven.state.administration.auth },
    ];
    for (const [index, action] of actions.entries()) {
      for (const result of [step(index + 1, action), step(index + 1, action), step(1, begin)])
        expect(result).to.deep.equal({ kind: 'administered' });
      expect(driven.apply({ kind: 'expire-lease', id: '7', renewal: 1 })).to.include({ expired: false });
      expect(driven.apply(overtaken)).to.include({ refusal: 'rights-changed' });
      driven.reload();
    }
    const events = Array.from(driven.state.versions.changes(10), ({ change, before }) => [
      change.key,
      change.modRevision,
      before?.modRevision,
    ]);
    expect(events).to.deep.equal([
      ['b', 10, undefined],
      ['a', 11, 5],
      ['c', 11, undefined],
    ]);
    expect([...driven.state.versions.leases.keys('7')]).to.have.members(['a', 'b', 'c']);
  });

  it('rejects a gap, a wrong version, an import that was replaced, and data above the quota', () => {
    step(1, begin);
    expect(step(2, changes(true, change('a', 12, 12, 1)))).to.include({
      problem: 'revision 12 cannot follow revision 10',
    });
    expect(step(2, changes(true, change('a', 3, 11, 2))))
      .to.have.property('problem')
      .that.includes('does not follow');
    step(2, begin, 'second');
    expect(step(3, changes(true))).to.include({ problem: 'another import has begun' });
    driven.apply({ kind: 'set-limits', quotaBytes: 100, historyBytes: 1000, isDefault: false });
    step(3, changes(true, change('a', 2, 2, 1)), 'second');
    expect(step(4, changes(true), 'second'))
      .to.have.property('problem')
      .that.includes('quota');
  });

  it('does not begin in a store that was used', () => {
    driven.run(transaction(putting('precious')));
    expect(step(1, begin)).to.include({ problem: 'the cluster is not empty' });
    expect(driven.state.store.size).to.equal(1);
  });
});
