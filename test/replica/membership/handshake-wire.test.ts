import { expect } from 'chai';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import type { Hello } from '../../../src/replica/membership/handshake.js';
import { helloCodec } from '../../../src/replica/membership/handshake-wire.js';
import { thrown } from '../../support/rejection.js';
import { headerOf, membersOf } from '../../support/registries.js';
import { replicaId } from '../../../src/replicated-log/ids.js';

const helloFrom = (clientAddress: string | undefined): Hello => ({
  clientAddress,
  engine: 'paxos',
  members: membersOf(3),
  sessionParameters: defaultSessionParameters,
  lastSlot: 7,
  applied: 6,
  initialStateVersion: 2,
  minimumStateVersion: 1,
  maximumStateVersion: 2,
  stateVersion: 2,
  checkpoint: undefined,
  reportedPeers: [],
  isDiskFull: false,
  reachedMembers: [{ id: replicaId(1), address: '127.0.0.1:7201' }],
  lostVoters: [replicaId(3)],
});

const received = (clientAddress: string | undefined): Hello =>
  helloCodec.read(helloCodec.write({ header: headerOf(), body: helloFrom(clientAddress) })).body;

describe('the client address in a Hello', () => {
  it('is received in canonical form', () => {
    for (const address of [undefined, '127.0.0.1:7101', '[::1]:7101', 'unix:/tmp/server']) {
      expect(received(address)).to.deep.equal(helloFrom(address));
    }
    expect(received('One.Example:7101').clientAddress).to.equal('one.example:7101');
  });

  it('is refused unless a client can connect to it', () => {
    for (const address of ['nowhere', 'a:0', 'a\u001b:7101', 'unix:/tmp/\n', `${'a'.repeat(508)}:7101`]) {
      thrown(() => received(address), RangeError);
    }
    expect(thrown(() => received('x'.repeat(10_000)), RangeError).message.length).to.be.below(100);
  });
});
