import { expect } from 'chai';
import { atOnce } from '../../../src/runtime/time-slices.js';
import { initialAdministration, leaseDenial } from '../../../src/state/administration.js';
import { grantsOf, initialAuth, type Auth } from '../../../src/state/auth/auth.js';
import { oneKey } from '../../../src/state/mvcc/key-range.js';
import { stateVersionOf } from '../../../src/state/versions.js';
import { DrivenState, putting, transaction } from '../driven-state.js';

/** Older versions of etcd store such a permission, so an import can bring it. */
const authWith = (end: string): Auth => ({
  ...initialAuth,
  users: new Map([['shop', { passwordHash: undefined, roles: ['shop'], tokensFrom: 1 }]]),
  roles: new Map([
    [
      'shop',
      [
        { type: 2, key: '', end },
        { type: 2, key: 'shop', end: undefined },
      ],
    ],
  ]),
});

describe('a permission with an empty key', () => {
  for (const end of ['\0', 'z'])
    it(`grants nothing up to ${JSON.stringify(end)}`, () => {
      const { read, write } = grantsOf(authWith(end), 'shop');
      for (const keys of [read, write])
        expect(['other', 'shop'].filter((key) => keys.covers(oneKey(key)))).to.deep.equal(['shop']);
    });

  it('counts for a logged write until state version 10, so that all releases apply it alike', () => {
    const driven = new DrivenState();
    driven.run({ kind: 'grant-lease', id: '7', ttlSeconds: 9 });
    driven.run(transaction(putting('other', '', '7')));
    const outcomeAt = (version: number) =>
      atOnce(
        leaseDenial(
          { ...initialAdministration, auth: authWith('\0') },
          { fence: 0, user: 'shop' },
          { kind: 'revoke-lease', id: '7' },
          driven.state.versions,
          stateVersionOf(version),
        ),
      )?.outcome;
    expect([9, 10].map(outcomeAt)).to.deep.equal([undefined, 'permission-denied']);
  });
});
