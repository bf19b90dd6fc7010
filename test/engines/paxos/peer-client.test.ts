import { expect } from 'chai';
import type { DecideReply, PaxosLink } from '../../../src/engines/paxos/messages.js';
import { MessageChecks } from '../../../src/engines/paxos/message-checks.js';
import { PeerClient } from '../../../src/engines/paxos/peer-client.js';
import type { Envelope } from '../../../src/replicated-log/header.js';
import { incarnation, replicaId } from '../../../src/replicated-log/ids.js';
import { FakeClock, turns } from '../../support/fake-clock.js';
import { headerOf, registryOf } from '../../support/registries.js';

const silent = () => new Promise<never>(() => undefined);

/** A client for replica 2 that only supports Decide. */
const linkOf = (decide: () => Promise<Envelope<DecideReply>>): PaxosLink => ({
  prepare: silent,
  accept: silent,
  learn: silent,
  reach: silent,
  submit: silent,
  decide,
});

describe('PeerClient', () => {
  // Regression found by simulation: the refusal was an unhandled rejection that ended the process.
  it('ignores a reply with a refused header and counts the refusal', async () => {
    const registry = registryOf(1, 3);
    registry.acceptHeader(headerOf());
    const refused = headerOf({ incarnation: incarnation('another process') });
    const unhandled: unknown[] = [];
    const note = (error: unknown) => unhandled.push(error);
    process.on('unhandledRejection', note);
    try {
      const calls = new PeerClient({
        registry,
        links: new Map([
          [replicaId(2), linkOf(() => Promise.resolve({ header: refused, body: { kind: 'decide-ok' } }))],
          [replicaId(3), linkOf(() => Promise.reject(new Error('lost')))],
        ]),
        timeoutMs: 1000,
        checks: new MessageChecks({ registry, checkValue: () => undefined, highestRound: () => 0 }),
        clock: new FakeClock(),
        trace: () => undefined,
      });
      calls.broadcastDecision(0, Buffer.from('value'));
      await turns();
      await turns();
    } finally {
      process.off('unhandledRejection', note);
    }
    expect(unhandled).to.deep.equal([]);
    expect(registry.refusals).to.have.length(1);
  });
});
