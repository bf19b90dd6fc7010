import { expect } from 'chai';
import { AddressBook } from '../../src/replicated-log/address-book.js';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import {
  applyMemberCommand,
  foundedBy,
  urlsOfReplica,
  type MemberCommand,
} from '../../src/replicated-log/membership.js';
import { PeerRegistry } from '../../src/replicated-log/peer-registry.js';
import { addressOfUrl, ownUrls, type Route } from '../../src/replicated-log/peer-urls.js';
import { encodeCommand } from '../../src/state/parts/command.js';
import { defaultSessionParameters as sessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { membershipFromWire, membershipToWire } from '../../src/state/codec/membership-wire.js';
import { FakeClock } from '../support/fake-clock.js';

const [one, two] = [replicaId(1), replicaId(2)];

const register = (...urls: string[]): MemberCommand => ({
  ...{ kind: 'register', id: two, directory: incarnation('disk') },
  ...{ address: addressOfUrl(urls[0]!), urls },
});

const update = (...urls: string[]): Extract<MemberCommand, { kind: 'announce' }> => ({
  ...{ kind: 'announce', id: two, becomesVoter: false },
  ...{ address: addressOfUrl(urls[0]!), urls },
});

const after = (...commands: MemberCommand[]) =>
  commands.reduce(
    (before, command) => applyMemberCommand(before, 0, command).membership,
    foundedBy([one, two]),
  );

describe('the peer URLs of a member', () => {
  const urlsAfter = (...commands: MemberCommand[]) => urlsOfReplica(after(...commands).replicas[1]!);

  it('are those of the operator until the member registers them, or moves', () => {
    const updated = [register('http://b:1'), update('https://b:2')];
    expect(urlsAfter(...updated, register('https://b:1')), 'outdated flags').to.deep.equal(['https://b:2']);
    expect(urlsAfter(update('https://b:1'), register('http://b:1')), 'first start').to.deep.equal([
      'https://b:1',
    ]);
    expect(urlsAfter(...updated, register('https://c:1'))).to.deep.equal(['https://c:1']);
    expect(urlsAfter(...updated, register('https://b:2'), register('http://b:2'))).to.deep.equal([
      'http://b:2',
    ]);
  });

  it('belong to no other member, in either scheme', () => {
    const command = { ...update('https://a:1', 'https://c:1'), id: undefined };
    const { result } = applyMemberCommand(after(register('http://b:1', 'http://c:1')), 0, command);
    expect(result).to.deep.equal({ kind: 'members-refused', refusal: 'address-in-use' });
  });

  it('reserve an id for a replica that joins from any of them', () => {
    const added = after({ ...update('http://c:1', 'http://d:1'), id: undefined });
    const joining = {
      kind: 'register',
      id: undefined,
      directory: incarnation('new'),
      address: 'd:1',
    } as const;
    expect(applyMemberCommand(added, 0, joining).result).to.deep.equal({ kind: 'registered', id: 3 });
  });

  it('are part of snapshots', () => {
    const membership = after(register('http://b:1', 'http://c:1'), update('https://b:1'));
    expect(membershipFromWire(membershipToWire(membership, { stateVersion: 10 }))).to.deep.equal(membership);
  });

  it('change the digest from state version 10 on, and are ignored before, as earlier releases do', () => {
    const digestOf = (initialStateVersion: number, command: MemberCommand) => {
      const members = [one, two].map((id) => ({ id, address: '' }));
      const state = new KeyValueStateMachine({ members, initialStateVersion, sessionParameters });
      state.apply(0, [encodeCommand(command)]);
      return state.digest();
    };
    for (const command of [register, update]) {
      const [plain, secure] = [command('http://b:1'), command('https://b:1')];
      expect(digestOf(9, plain)).to.deep.equal(digestOf(9, secure));
      expect(digestOf(10, plain)).not.to.deep.equal(digestOf(10, secure));
    }
  });

  it('have the scheme of its listeners, unless these have both', () => {
    const settings = { scheme: 'https', hasBothSchemes: false, own: ['http://b:1'], listed: [] } as const;
    expect(ownUrls(settings, [])).to.deep.equal(['https://b:1']);
    expect(ownUrls({ ...settings, hasBothSchemes: true }, [])).to.deep.equal(['http://b:1']);
    expect(ownUrls({ ...settings, own: undefined }, ['http://c:1'])).to.deep.equal(['https://c:1']);
  });

  it('are dialled without TLS by a member with TLS only while the log has http', () => {
    const registry = new PeerRegistry({
      members: [
        { id: one, address: 'a:1' },
        { id: two, address: 'b:1' },
      ],
      ...{ me: one, clusterId: 'cluster', incarnation: incarnation('own'), handshake: 'required' },
      clock: new FakeClock(),
      peerUrls: { scheme: 'https', hasBothSchemes: false, own: undefined, listed: [['http://b:1']] },
    });
    const schemesTried = () =>
      new Set(
        [1, 2, 3].map(() => {
          registry.onHelloFailed(two);
          return registry.members[1]?.scheme ?? 'https';
        }),
      );
    registry.follow(after(register('http://b:1')));
    expect([...schemesTried()]).to.have.members(['http', 'https']);
    registry.follow(after(register('http://b:1'), update('https://b:1')));
    expect([...schemesTried()], 'before its restart').to.have.members(['http', 'https']);
    registry.follow(after(register('http://b:1'), update('https://b:1'), register('https://b:1')));
    expect([...schemesTried()]).to.deep.equal(['https']);
  });

  it('are all dialled in turn, and in no other scheme by a replica that has only an address', () => {
    const book = new AddressBook();
    book.set(two, 'log', ['http://b:1', 'https://c:1']);
    const first: Route = book.preferred(two);
    expect([first, book.after(two, first)]).to.deep.equal([{ address: 'b:1' }, { address: 'c:1' }]);
  });
});
