import { expect } from 'chai';
import { AccessControl } from '../../../src/api/access/access-control.js';
import { hashToken, Policy, type User } from '../../../src/api/access/policy.js';
import type { StoredUsers } from '../../../src/api/access/stored-users.js';
import { Unidentified } from '../../../src/api/access/unidentified.js';
import { metadataOf } from '../../../src/rpc/metadata.js';
import { initialAuth } from '../../../src/state/auth/auth.js';
import { KeySet } from '../../../src/state/auth/key-set.js';

describe('a token that comes with many calls', () => {
  const user: User = {
    name: 'a',
    read: new KeySet([]),
    write: new KeySet([]),
    isAdmin: false,
    tokenHashes: [hashToken('to.ken')],
  };
  const credentials = { metadata: metadataOf({ token: 'to.ken' }), connection: {} };

  it('is verified until it is valid, and then only checked for its expiry', () => {
    let isValid = false;
    let verifications = 0;
    const finderOf = () => {
      verifications += 1;
      const wasValid = isValid;
      return () => (wasValid && isValid ? user : undefined);
    };
    const access = new AccessControl(undefined, {
      auth: { ...initialAuth, isEnabled: true },
      finderOf,
    } as unknown as StoredUsers);
    for (isValid of [false, true, true, true, false])
      expect(access.userOf(credentials) === user).to.equal(isValid);
    expect(verifications).to.equal(2);
  });

  it('is rejected once the access file lacks it', () => {
    const file = { policy: new Policy([user]), watch: () => undefined, close: () => undefined };
    const access = new AccessControl(file);
    expect(access.userOf(credentials)).to.equal(user);
    file.policy = new Policy([]);
    expect(access.userOf(credentials)).to.be.instanceOf(Unidentified);
  });
});
