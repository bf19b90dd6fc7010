import { expect } from 'chai';
import { HelloRequest } from '../../../gen/synod/peer/v1/peer.js';
import { reportLimitAges } from '../../../src/replica/leases/ages.js';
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
  proposedLimits: { heapBytes: 2 ** 33, quotaBytes: -1 },
});

const received = (clientAddress: string | undefined): Hello =>
  helloCodec.read(helloCodec.write({ header: headerOf(), body: helloFrom(clientAddress) })).body;

describe('the lease report in a Hello', () => {
  const sent = (leases: Hello['leases']) =>
    helloCodec.write({ header: headerOf(), body: { ...helloFrom(undefined), leases } });
  const reportOf = (...ages: [renewal: number, ageMs: number][]) => ({
    ages: ages.map(([renewal, ageMs]) => ({ renewal, ageMs })),
    uptime: { lengthMs: 5000, endedMsAgo: 30 },
  });
  const longest = Array.from({ length: reportLimitAges }, (_, index): [number, number] => [
    2 ** 40 + index,
    2 ** 40 - index,
  ]);

  it('is optional, and has less than 64 KiB', () => {
    for (const report of [undefined, reportOf(), reportOf(...longest)]) {
      const bytes = HelloRequest.encode(sent(report)).finish();
      expect(bytes.length).to.be.below(64 * 1024);
      expect(helloCodec.read(HelloRequest.decode(bytes)).body.leases).to.deep.equal(report);
    }
  });

  it('is refused if it is too long, out of order or implausible', () => {
    const reports = [
      reportOf(...longest, [2 ** 41, 0]),
      reportOf([2, 9], [1, 8]),
      reportOf([1, 8], [2, 9]),
      reportOf([1, 2 ** 41]),
    ];
    for (const report of reports) thrown(() => helloCodec.read(sent(report)), Error);
  });
});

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
