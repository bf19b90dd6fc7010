import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { encodeWrite, encodeWriteCommand, withBatchSession } from '../../../src/state/codec/encoded-write.js';
import { encodeIssuer } from '../../../src/state/codec/issuer.js';
import type { KeyValueStateMachine } from '../../../src/state/machine.js';
import { clientId, type Command, type Result } from '../../../src/state/operation.js';
import { ownerNamed } from '../../../src/api/call/owner.js';
import { noOwner, type Owner } from '../../../src/state/auth/owner.js';
import { RecentRequests } from '../../../src/state/sessions/recent-requests.js';
import { noIdentity } from '../../../src/state/sessions/session-entry.js';
import { named, session, writeCommand } from '../../support/commands.js';
import { applyNext, chunksOf, digestHex, install, smallMachine } from '../../support/key-value-states.js';
import { seed } from '../../support/run-settings.js';

const alice = ownerNamed('alice');
const bob = ownerNamed('bob');
const sessionParameters = {
  sessionLimit: 8,
  repliesLimitBytes: 2000,
  sessionRepliesLimitBytes: 2000,
  sequenceWindow: 1024,
};

const applyBytes = (machine: KeyValueStateMachine, bytes: Uint8Array): Result =>
  machine.apply((machine.applied ?? -1) + 1, [bytes])[0]!;
const issued = (owner: Owner, command: Command) =>
  Buffer.concat([encodeIssuer({ fence: 0, user: '', owner }), encodeCommand(command)]);
const outcomeOf = (result: Result) => (result.kind === 'refused' ? result.refusal : 'ok');

describe('The owner of a session', () => {
  let machine: KeyValueStateMachine;

  beforeEach(() => {
    machine = smallMachine({ sessionParameters });
  });

  function open(owner: Owner): number {
    applyNext(machine, { kind: 'open-session', idOffset: 0, owner });
    return machine.sessions.nextClientId - 1;
  }
  const append = (owner: Owner, id: number, sequence = 1, acknowledged = 0) =>
    outcomeOf(
      applyBytes(
        machine,
        issued(owner, writeCommand(session(id, sequence, acknowledged), 'append', 'k', 'x')),
      ),
    );
  const close = (owner: Owner, id: number) =>
    outcomeOf(applyNext(machine, { kind: 'close-session', clientId: clientId(id), owner }));

  it('is the only user that writes in it or closes it, also after a snapshot', () => {
    const id = open(alice);
    machine = install(smallMachine({ sessionParameters }), chunksOf(machine));
    expect([append(bob, id, 100, 99), close(bob, id)]).to.deep.equal(['never-issued', 'never-issued']);
    expect([append(alice, id), close(alice, id), append(alice, id)]).to.deep.equal(['ok', 'ok', 'expired']);
  });

  it('does not affect a retry after authentication was enabled or disabled', () => {
    for (const [first, second] of [
      [noOwner, alice],
      [alice, noOwner],
    ] as const) {
      const id = open(first);
      expect([append(first, id), append(second, id)]).to.deep.equal(['ok', 'ok']);
    }
    expect(machine.get({ kind: 'get', key: 'k' })).to.include({ value: 'xx' });
  });

  it('is ignored before state version 15, after which a batch reserves its session for the replicas', () => {
    machine = smallMachine({ sessionParameters, initialStateVersion: 14 });
    const id = open(alice);
    const put = encodeWriteCommand(encodeWrite({ kind: 'put', key: 'k', value: '' }), undefined);
    const batch = (sequence: number) =>
      outcomeOf(applyBytes(machine, withBatchSession(put, session(id, sequence))));
    expect(batch(1)).to.equal('ok');
    applyNext(machine, { kind: 'raise-version', stateVersion: 15 });
    expect([append(bob, id, 2), batch(3)]).to.deep.equal(['ok', 'ok']);
    expect([append(bob, id, 100, 99), close(noOwner, id), batch(4)]).to.deep.equal([
      'never-issued',
      'never-issued',
      'ok',
    ]);
  });

  const floods: Record<string, () => void> = {
    'opens sessions': () => open(bob),
    'writes in new sessions': () => append(bob, open(bob)),
    'acknowledges no responses': () => {
      const id = open(bob);
      for (let sequence = 1; sequence < 20; sequence += 1) append(bob, id, sequence);
    },
  };
  for (const [name, flood] of Object.entries(floods)) {
    it(`keeps it while another user ${name}`, () => {
      const ids = [open(alice), open(alice), open(noOwner)];
      append(alice, ids[0]!);
      for (let count = 0; count < 20; count += 1) flood();
      expect(ids.map((id) => append(alice, id, 2))).to.deep.equal(['ok', 'ok', 'ok']);
      expect(machine.sessions.size).to.be.at.most(sessionParameters.sessionLimit);
    });
  }

  it(`has the same effect on a replica that loads snapshots (seed ${seed})`, () => {
    const random = seededRandom(seed);
    let other = smallMachine({ sessionParameters });
    for (let step = 1; step < 600; step += 1) {
      const owner = [noOwner, alice, bob][random.below(3)]!;
      const id = Math.max(1, machine.sessions.nextClientId - random.below(12));
      const write = named(writeCommand(session(id, step), 'put-hash', 'k', 'x'), `request ${step}`);
      const opens = random.below(step < 300 ? 2 : 12) === 0;
      const bytes = issued(owner, opens ? { kind: 'open-session', idOffset: 0, owner } : write);
      expect(applyBytes(other, bytes)).to.deep.equal(applyBytes(machine, bytes));
      if (step % 50 === 0) other = install(smallMachine({ sessionParameters }), chunksOf(other));
    }
    expect(digestHex(other)).to.equal(digestHex(machine));
  });
});

describe('The owner of a request id', () => {
  const limit = 64;
  let requests: RecentRequests;

  beforeEach(() => {
    requests = new RecentRequests(limit);
  });

  function record(user: string, count: number, previousValue = ''): void {
    for (let index = 0; index < count; index += 1)
      requests.record(
        `${user} ${index}`,
        noIdentity,
        { kind: 'put-hash', previousValue },
        undefined,
        ownerNamed(user),
      );
  }
  const countOf = (user: string) => requests.view().requests.filter(({ id }) => id.startsWith(user)).length;

  it('keeps it while another user sends many', () => {
    record('alice', 10);
    record('bob', 1000);
    expect([countOf('alice'), countOf('bob')]).to.deep.equal([10, limit - 10]);
    expect(requests.recorded('bob 999', noIdentity)).to.not.equal(undefined);
  });

  it('keeps it while another user has large responses', () => {
    record('alice', 10);
    record('bob', 4, 'x'.repeat(2 ** 19));
    requests.trim(1.25 * 2 ** 20);
    expect([countOf('alice'), countOf('bob')]).to.deep.equal([10, 2]);
  });

  it('keeps the newest one, after which a replica that loads a snapshot numbers the next', () => {
    record('alice', 1);
    record('bob', 2, 'x'.repeat(2 ** 19));
    record('carol', 1, 'x'.repeat(1.5 * 2 ** 20));
    requests.trim(2.25 * 2 ** 20);
    const loaded = new RecentRequests(limit);
    for (const request of requests.view().requests) loaded.add(request);
    for (const table of [requests, loaded]) table.record('next', noIdentity, { kind: 'put' });
    expect(loaded.view().sum).to.deep.equal(requests.view().sum);
    expect(['alice', 'bob', 'carol'].map(countOf)).to.deep.equal([1, 1, 1]);
  });

  it('gets a sixteenth of the table, however many users have left theirs', () => {
    for (let user = 0; user < limit; user += 1) record(`deleted ${user}`, 1);
    record('alice', 100);
    expect(countOf('alice')).to.equal(limit / 16);
  });
});
