import { expect } from 'chai';
import { hashToken } from '../../../src/api/access/policy.js';
import { parsePolicy } from '../../../src/api/access/policy-document.js';
import { Rights } from '../../../src/api/access/rights.js';
import { thrown } from '../../support/rejection.js';
import { encodeWrite } from '../../../src/state/codec/encoded-write.js';

const hashOf = (token: string): string => Buffer.from(hashToken(token)).toString('hex');

const valid = {
  users: {
    shop: { roles: ['shop', 'reader'], tokenHashes: [hashOf('old'), hashOf('new')] },
    operator: { roles: ['root'] },
    guest: { roles: [] },
  },
  roles: {
    shop: { read: ['shop/'], write: ['shop/', { key: 'total' }] },
    reader: { read: [{ key: 'b', rangeEnd: 'd' }] },
  },
};

const kinds = ['get', 'put', 'append', 'put-hash'] as const;

/** The operations that a user may execute on a key. */
const allowed = (name: string, key: string): readonly string[] => {
  const user = parsePolicy(JSON.stringify(valid)).userNamed(name);
  if (user === undefined) throw new Error(`no user ${name}`);
  const rights = new Rights(() => user);
  return kinds.filter((kind) => {
    try {
      if (kind === 'get') rights.checkGet(key);
      else rights.checkWrite(encodeWrite({ kind, key, value: '' }));
      return true;
    } catch (error) {
      expect(error).to.include({ code: 'PERMISSION_DENIED' });
      return false;
    }
  });
};

describe('an access file', () => {
  it('gives a user the permissions of all its roles', () => {
    expect(allowed('shop', 'shop/1')).to.deep.equal(kinds);
    expect(allowed('shop', 'total')).to.deep.equal(['put', 'append']);
    expect(['a', 'b', 'c', 'd'].filter((key) => allowed('shop', key).includes('get'))).to.deep.equal([
      'b',
      'c',
    ]);
    expect(allowed('shop', 'other')).to.deep.equal([]);
    expect(allowed('guest', 'shop/1')).to.deep.equal([]);
    expect(allowed('operator', 'any')).to.deep.equal(kinds);
  });

  it('identifies a user by any of its tokens', () => {
    const policy = parsePolicy(JSON.stringify(valid));
    const names = ['old', 'new', 'none', '', hashOf('old')].map((token) => policy.userWithToken(token)?.name);
    expect(names).to.deep.equal(['shop', 'shop', undefined, undefined, undefined]);
  });

  it('lets only root compact, unless it allows that to every writer', () => {
    const compacting = (setting: object): readonly string[] => {
      const policy = parsePolicy(JSON.stringify({ ...valid, ...setting }));
      return Object.keys(valid.users).filter((name) => {
        try {
          const rights = new Rights(() => policy.userNamed(name)!);
          rights.checkOperation({ kind: 'compact', revision: 1 }, [], () => []);
          return true;
        } catch (error) {
          expect(error).to.include({ code: 'PERMISSION_DENIED' });
          return false;
        }
      });
    };
    expect(compacting({})).to.deep.equal(['operator']);
    expect(compacting({ compact: 'writers' })).to.deep.equal(['shop', 'operator']);
    expect(compacting({ compact: 'root' })).to.deep.equal(['operator']);
  });

  const secret = 'a-token-in-the-wrong-place';
  const invalid: readonly (readonly [title: string, value: unknown, problem: string])[] = [
    ['no users', {}, 'users: Invalid input: expected record, received undefined'],
    ['an unknown field', { users: {}, tokens: [] }, 'Unrecognized key: "tokens"'],
    [
      'an unknown role',
      { users: { ann: { roles: ['reader'] } } },
      'users.ann.roles[0]: role "reader" does not exist',
    ],
    [
      'a role named like a property',
      { users: { ann: { roles: ['constructor'] } } },
      'users.ann.roles[0]: role "constructor" does not exist',
    ],
    ['an unknown rule for Compact', { users: {}, compact: secret }, 'compact: expected "root" or "writers"'],
    ['a role root', { users: {}, roles: { root: {} } }, 'roles.root: the role is built in'],
    [
      'a token in place of its hash',
      { users: { ann: { roles: [], tokenHashes: [secret] } } },
      'users.ann.tokenHashes[0]: expected the SHA-256 hash',
    ],
    [
      'two users with one token',
      {
        users: {
          ann: { roles: [], tokenHashes: [hashOf('t')] },
          'bob smith': { roles: [], tokenHashes: [hashOf('t')] },
        },
      },
      'users["bob smith"].tokenHashes[0]: user "ann" has the same token',
    ],
    [
      'a number as a prefix',
      { users: {}, roles: { a: { read: [1] } } },
      'roles.a.read[0]: expected a prefix, or',
    ],
  ];
  for (const [title, value, problem] of invalid) {
    it(`is refused with ${title}, with the path of the problem`, () => {
      const { message } = thrown(() => parsePolicy(JSON.stringify(value)), Error);
      expect(message).to.include(problem).and.not.include(secret);
    });
  }

  it('is refused if it is not JSON, without a part of its text', () => {
    const { message } = thrown(() => parsePolicy(`{"users": ${secret}`), Error);
    expect(message).to.equal('it is not valid JSON');
  });
});
