import { expect } from 'chai';
import * as fc from 'fast-check';
import { noArguments } from '../../src/state/auth/changes.js';
import { oneKey, withPrefix } from '../../src/state/mvcc/key-range.js';
import type { Command } from '../../src/state/operation.js';
import { digestHex } from '../support/key-value-states.js';
import { deploy, Member, put, putOf, transaction, write, type Line } from './member.js';

const withoutPlace = ({
  time: _time,
  type: _type,
  slot: _slot,
  member: _member,
  user: _user,
  address: _address,
  ...rest
}: Line) => rest;

describe('the records of a trail', () => {
  it('name time, revision, author, operation and keys, but no value', async () => {
    const member = await Member.start();
    member.apply([put('a', 'secret'), transaction(putOf('a', 'longer secret'), putOf('b', ''))]);
    member.apply([transaction({ kind: 'delete', range: withPrefix('') })], { user: '', address: '::1' });
    const common = { time: '2027-01-05T12:00:00.000Z', type: 'change', member: 2 };
    expect(await member.lines('change')).to.deep.equal([
      {
        ...common,
        ...deploy,
        slot: 1,
        revision: 2,
        operation: 'put',
        keys: [{ key: 'a', kind: 'create', size: 6 }],
      },
      {
        ...common,
        ...deploy,
        slot: 1,
        revision: 3,
        operation: 'transaction',
        keys: [
          { key: 'a', kind: 'update', size: 13 },
          { key: 'b', kind: 'create', size: 0 },
        ],
      },
      {
        ...common,
        address: '::1',
        slot: 2,
        revision: 4,
        operation: 'delete',
        keys: [
          { key: 'a', kind: 'delete' },
          { key: 'b', kind: 'delete' },
        ],
      },
    ]);
  });

  it('have a retry once, also from another client, and neither a failed comparison nor a refused write', async () => {
    const member = await Member.start();
    const retried = { ...put('a'), requestId: 'one' } as Command;
    const grant = write({ kind: 'grant-lease', id: '7', ttlSeconds: 5 }, 'two');
    const compares = [{ range: oneKey('a'), target: 'version', relation: 'equal', operand: 9 }] as const;
    const first = member.apply([retried, grant]);
    expect(member.apply([retried, grant], { user: 'other', address: 'elsewhere' }, 5)).to.deep.equal(first);
    member.apply([
      write({ kind: 'transaction', transaction: { compares, success: [putOf('a')], failure: [] } }),
      transaction(putOf('b', 'value', '99')),
      write({ kind: 'revoke-lease', id: '99' }),
      { kind: 'renew-leases', ids: ['7'] },
      { kind: 'expire-lease', id: '7', renewal: 99 },
    ]);
    expect((await member.lines('change')).map(({ operation, user }) => [operation, user])).to.deep.equal([
      ['put', 'deploy'],
      ['grant-lease', 'deploy'],
    ]);
  });

  it('leave the digest as it is', async () => {
    const [one, other] = [await Member.start(), await Member.start()];
    one.apply([put('a')]);
    other.apply([put('a')], null, null);
    expect(digestHex(one.machine)).to.equal(digestHex(other.machine));
  });

  it('cover leases, compactions, users, roles, quotas and alarms, without a password', async () => {
    const member = await Member.start();
    const auth = (change: object): Command =>
      write({ kind: 'change-auth', change: { ...noArguments, action: 'enable', ...change } });
    member.apply([
      write({ kind: 'grant-lease', id: '-1', ttlSeconds: 5 }),
      transaction(putOf('a', 'v', '-1')),
    ]);
    member.apply(
      [{ kind: 'expire-lease', id: '-1', renewal: member.machine.versions.leases.get('-1')!.renewal }],
      null,
    );
    member.apply([
      write({ kind: 'compact', revision: 3 }),
      auth({ action: 'add-user', user: 'ann', passwordHash: 'the hash' }),
      auth({ action: 'add-role', role: 'shop' }),
      auth({ action: 'grant-permission', role: 'shop', permission: { type: 1, key: 'a', end: 'b' } }),
      write({ kind: 'change-quota', change: { prefix: 'q/', isRemoval: false, limitKeys: 5 } }),
      { kind: 'set-alarm', member: '255', isActive: true },
      { kind: 'set-alarm', member: '255', isActive: true },
      { kind: 'set-alarm', member: '255', isActive: false },
      { kind: 'log-in', user: 'ann', tokenHash: 'the token', revision: 1 },
      { kind: 'set-limits', quotaBytes: 1000, historyBytes: 10_000, isDefault: false },
      put('large', 'x'.repeat(2000)),
    ]);
    const lease = 'ffffffffffffffff';
    expect((await member.lines('change')).map(withoutPlace).slice(2)).to.deep.equal([
      { revision: 3, operation: 'expire-lease', lease, keys: [{ key: 'a', kind: 'delete' }] },
      ...[
        { operation: 'compact', compactRevision: 3 },
        { operation: 'add-user', name: 'ann' },
        { operation: 'add-role', role: 'shop' },
        { operation: 'grant-permission', role: 'shop', access: 'write', rangeStart: 'a', rangeEnd: 'b' },
        { operation: 'set-quota', prefix: 'q/', limitKeys: 5 },
        { operation: 'raise-alarm', id: 'ff' },
        { operation: 'clear-alarm', id: 'ff' },
        { operation: 'set-limits', quotaBytes: 1000 },
        { operation: 'raise-alarm' },
      ].map((fields) => ({ revision: 3, ...fields })),
    ]);
  });

  it('keep any bytes of keys and names as text, and find them again', async () => {
    const tricky = [
      '"',
      '\\',
      '\n',
      '\0',
      '\x1b',
      '\x7f',
      '\xff',
      '\xc3',
      '\xa4',
      '\xe2\x80\xae',
      '\xe2\x80\xa8',
      'a',
      '"key":"',
      'Range":{',
      '"type":"mark"',
    ];
    const texts = fc
      .array(fc.constantFrom(...tricky), { minLength: 1, maxLength: 4 })
      .map((parts) => parts.join(''));
    await fc.assert(
      fc.property(
        fc.uniqueArray(texts, { minLength: 1, maxLength: 6 }),
        texts,
        fc.nat(),
        async (keys, user, cut) => {
          const member = await Member.start();
          for (const key of keys) member.apply([put(key)], { user, address: 'host' });
          await member.run(member.trail.sync());
          await member.restart();
          expect(await member.lines('change')).to.have.length(keys.length);
          expect(member.text).not.to.match(/[\0-\t\v-\x1f\x7f-\x9f\u2028-\u202e]/);
          const prefix = keys[0]!.slice(0, cut % (keys[0]!.length + 1));
          expect(await member.keysWith(prefix)).to.deep.equal(keys.filter((key) => key.startsWith(prefix)));
          const { changes } = await member.search(keys[0]!, { author: user });
          expect(changes.map(({ author }) => author?.caller?.user)).to.deep.equal([user]);
          expect((await member.search(keys[0]!, { author: `${user}!` })).changes).to.deep.equal([]);
        },
      ),
      { numRuns: 60 },
    );
  });

  it('continue a large change on further lines, and name only the range of more than 10,000 keys', async () => {
    const member = await Member.start();
    const keys = Array.from({ length: 10_000 }, (_, index) => `k/${String(index).padStart(5, '0')}`);
    member.apply([transaction(...keys.map((key) => putOf(key))), put('k/last')]);
    member.apply([transaction({ kind: 'delete', range: withPrefix('k/') })]);
    const lines = await member.lines('change');
    expect(Math.max(...member.text.split('\n').map(({ length }) => length))).to.be.below(9000);
    expect(lines.map(({ continues }) => continues === true).indexOf(false)).to.equal(lines.length - 3);
    expect(lines.at(-1)!['keyRange']).to.deep.equal({
      first: 'k/00000',
      last: 'k/last',
      count: 10_001,
      deleted: 10_001,
    });
    expect(await member.keysWith('k/')).to.deep.equal([...keys, 'k/last']);
    const { changes } = await member.search('k/05000');
    expect(changes.map(({ revision, keys, range }) => [revision, keys.length, range?.count])).to.deep.equal([
      [4, 0, 10_001],
      [2, 1, undefined],
    ]);
    expect((await member.search('l')).changes).to.deep.equal([]);
  });

  it('have 100 events of each type in 10 s, and count the others', async () => {
    const member = await Member.start();
    for (let count = 0; count < 5000; count += 1) member.trail.note('refusal', deploy, {});
    member.trail.note('download', deploy, {});
    await member.pass(10_000);
    member.trail.note('refusal', deploy, {});
    expect(await member.lines('refusal')).to.have.length(101);
    expect(await member.lines('download')).to.have.length(1);
    expect((await member.lines('omitted')).map(({ of, count }) => [of, count])).to.deep.equal([
      ['refusal', 4900],
    ]);
  });
});
