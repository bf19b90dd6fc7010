import { expect } from 'chai';
import { checkMembers, checkPositive, OptionsError, type MemberOption } from '../../src/bootstrap/members.js';
import { thrown } from '../support/rejection.js';

const three: readonly MemberOption[] = [
  { id: 3, address: '127.0.0.1:8003' },
  { id: 1, address: '127.0.0.1:8001' },
  { id: 2, address: '127.0.0.1:8002' },
];

describe('a list of members', () => {
  it('is returned in order of ids, and the input is not changed', () => {
    const given = [...three];
    const ids = (members: readonly MemberOption[]) => members.map(({ id }) => id);
    expect(ids(checkMembers(given, 2))).to.deep.equal([1, 2, 3]);
    expect(ids(given)).to.deep.equal([3, 1, 2]);
    expect(checkMembers([...three].reverse(), 2)).to.deep.equal(checkMembers(three, 2));
  });

  it('need not have dense ids', () => {
    const members = checkMembers(
      [
        { id: 700, address: '127.0.0.1:8001' },
        { id: 5, address: 'unix:///run/synod.sock' },
      ],
      5,
    );
    expect(members.map(({ id }) => id)).to.deep.equal([5, 700]);
  });

  it('has normalized addresses', () => {
    const [member] = checkMembers([{ id: 1, address: 'unix:///run/synod.sock' }], 1);
    expect(member?.address).to.equal('unix:/run/synod.sock');
  });

  const refused = (options: readonly MemberOption[], me: number): string =>
    thrown(() => checkMembers(options, me), OptionsError).message;

  it('is rejected with a duplicate id', () => {
    expect(refused([...three, { id: 2, address: '127.0.0.1:9000' }], 1)).to.include('id 2 is listed twice');
  });

  it('is rejected with a duplicate address, also in two spellings', () => {
    const message = refused(
      [
        { id: 1, address: 'unix:/run/synod.sock' },
        { id: 2, address: 'unix:///run/synod.sock' },
      ],
      1,
    );
    expect(message).to.include('unix:/run/synod.sock is listed twice');
  });

  it('is rejected without this replica, with a message that names the missing entry', () => {
    const message = refused(three, 4);
    expect(message).to.include('3, 1, 2').and.to.include('4=HOST:PORT');
    expect(refused([], 1)).to.include('(none)');
  });

  it('is rejected with an invalid id or address', () => {
    for (const id of [0, -1, 1.5, Number.NaN, 2 ** 53]) {
      expect(refused([{ id, address: '127.0.0.1:8001' }], id)).to.include(String(id));
    }
    expect(refused([{ id: 1, address: 'nowhere' }], 1)).to.include('"nowhere"');
  });
});

describe('a time in the options', () => {
  it('is rejected with its name and value unless it is above 0', () => {
    expect(checkPositive('roundTimeoutMs', 0.5)).to.equal(0.5);
    for (const value of [0, -1, Number.NaN, Infinity]) {
      const { message } = thrown(() => checkPositive('roundTimeoutMs', value), OptionsError);
      expect(message).to.include('roundTimeoutMs').and.to.include(String(value));
    }
  });
});
