import { expect } from 'chai';
import * as fc from 'fast-check';
import { encodeCommand, UnknownCommand } from '../../src/state/parts/command.js';
import { defaultSessionParameters, valueLimitBytes } from '../../src/state/limits.js';
import { stateVersions, UnsupportedVersion } from '../../src/state/versions.js';
import type { Command, Result } from '../../src/state/operation.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import { foundedBy } from '../../src/replicated-log/membership.js';
import { deleteCommand, logsWithDuplicates, putCommand, session, writeCommand } from '../support/commands.js';
import {
  applyEach,
  applyNext,
  chunksOf,
  install,
  smallMachine,
  smallParameters,
} from '../support/key-value-states.js';
import { idsOf, membersOf } from '../support/registries.js';
import { thrown } from '../support/rejection.js';
import { ReferenceState } from './reference-state.js';

/** Applies a log with `commandsPerSlot` commands in each slot. Returns the results in order. */
const applyAll = (
  machine: KeyValueStateMachine,
  log: readonly Command[],
  commandsPerSlot: number,
): Result[] => {
  const results: Result[] = [];
  for (let first = 0, slot = 0; first < log.length; first += commandsPerSlot, slot += 1) {
    const batch = log.slice(first, first + commandsPerSlot).map(encodeCommand);
    results.push(...machine.apply(slot, batch));
  }
  return results;
};

const applyOne = (machine: KeyValueStateMachine, slot: number, command: Command): Result => {
  const [result] = machine.apply(slot, [encodeCommand(command)]);
  if (result === undefined) throw new Error('a command has no result');
  return result;
};

/** Results of the reference have neither texts nor revisions. */
const withoutDetail = (result: object): object => ({ ...result, detail: undefined, revision: undefined });

const summaryOf = ({ sessions, store, stateVersion }: KeyValueStateMachine) => ({
  sessions: sessions.size,
  repliesBytes: sessions.repliesBytes,
  nextClientId: sessions.nextClientId,
  keys: store.size,
  stateVersion,
});

const outcomeOf = (result: Result): string => (result.kind === 'refused' ? result.refusal : result.kind);

describe('KeyValueStateMachine', () => {
  it('is tested with logs that cover all session refusals', async () => {
    const outcomes = new Set<string>();
    for (const log of await fc.sample(logsWithDuplicates, { numRuns: 300, seed: 1 })) {
      const machine = new KeyValueStateMachine({ sessionParameters: smallParameters });
      for (const result of applyAll(machine, log, 1)) outcomes.add(outcomeOf(result));
    }
    expect([...outcomes]).to.include.members([
      'never-issued',
      'expired',
      'already-acknowledged',
      'sequence-reused',
      'replies-full',
      'put-hash',
      'session-opened',
    ]);
  });

  it('returns the same results as the reference for random logs with duplicates', async () => {
    await fc.assert(
      fc.property(logsWithDuplicates, fc.constantFrom(1, 2, 3, 4, 5), (log, initialStateVersion) => {
        const machine = smallMachine({ initialStateVersion });
        const reference = new ReferenceState(smallParameters, initialStateVersion);
        const results = applyAll(machine, log, 1);
        const expected = log.map((command) => reference.apply(command));
        expect(results.map(withoutDetail)).to.deep.equal(expected.map(withoutDetail));
        expect(summaryOf(machine)).to.deep.equal({
          sessions: reference.sessions.length,
          repliesBytes: reference.repliesBytes,
          nextClientId: reference.issued + 1,
          keys: reference.values.size,
          stateVersion: reference.stateVersion,
        });
        expect(machine.membership).to.deep.equal(reference.membership);
        for (const [key, value] of reference.values) {
          expect(machine.store.get({ kind: 'get', key })).to.deep.equal({ kind: 'get', value, found: true });
        }
      }),
      { numRuns: 500 },
    );
  });

  it('reaches the same state for any distribution of the commands over slots', async () => {
    await fc.assert(
      fc.property(logsWithDuplicates, fc.integer({ min: 1, max: 10 }), (all, commandsPerSlot) => {
        // The first slot of new voters depends on the slot of their command (R17).
        const log = all.filter(({ kind }) => kind !== 'change-members');
        const [one, other] = [smallParameters, smallParameters].map(
          (sessionParameters) => new KeyValueStateMachine({ sessionParameters }),
        );
        expect(applyAll(one!, log, 1)).to.deep.equal(applyAll(other!, log, commandsPerSlot));
        expect(summaryOf(one!)).to.deep.equal(summaryOf(other!));
      }),
    );
  });

  it('applies a write that occurs in two slots once, and returns the same result for both', () => {
    const machine = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
    applyOne(machine, 0, { kind: 'open-session', idOffset: 0 });
    const append = writeCommand(session(1, 1), 'append', 'k', 'x');
    const putHash = writeCommand(session(1, 2), 'put-hash', 'h', 'x');
    const answers = [append, putHash, append, putHash].map((command, index) =>
      applyOne(machine, 1 + index, command),
    );
    expect(answers.slice(2)).to.deep.equal(answers.slice(0, 2));
    expect(answers[1]).to.deep.equal({ kind: 'put-hash', previousValue: '' });
    expect(machine.store.get({ kind: 'get', key: 'k' })).to.have.property('value', 'x');
  });

  it('returns the recorded refusal for a duplicate that would fit by now', () => {
    const machine = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
    applyOne(machine, 0, { kind: 'open-session', idOffset: 0 });
    applyOne(machine, 1, writeCommand(session(1, 1), 'put', 'k', 'v'.repeat(valueLimitBytes)));
    const append = writeCommand(session(1, 2), 'append', 'k', 'x');
    const refusal = applyOne(machine, 2, append);
    expect(refusal).to.include({ kind: 'refused', refusal: 'value-limit' });
    applyOne(machine, 3, writeCommand(session(1, 3), 'put', 'k', ''));
    expect(applyOne(machine, 4, append)).to.deep.equal(refusal);
    expect(machine.store.get({ kind: 'get', key: 'k' })).to.have.property('value', '');
  });

  it('changes nothing for sessions that were never issued or have ended', () => {
    const machine = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
    applyOne(machine, 0, { kind: 'open-session', idOffset: 0 });
    applyOne(machine, 1, { kind: 'close-session', clientId: session(1, 1).clientId });
    for (const [slot, id] of [
      [2, 1],
      [3, 2],
    ] as const) {
      applyOne(machine, slot, writeCommand(session(id, 1), 'put', 'k', 'v'));
    }
    expect(machine.store.size).to.equal(0);
  });

  it('evaluates a Get in each slot where it occurs', () => {
    const machine = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
    applyOne(machine, 0, { kind: 'open-session', idOffset: 0 });
    expect(applyOne(machine, 1, { kind: 'get', key: 'k' })).to.have.property('found', false);
    applyOne(machine, 2, writeCommand(session(1, 1), 'put', 'k', 'v'));
    expect(applyOne(machine, 3, { kind: 'get', key: 'k' })).to.have.property('value', 'v');
  });

  it('accepts slots only in order, including empty ones', () => {
    const machine = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
    expect(() => machine.apply(1, [])).to.throw('cannot apply slot 1; 0 is next');
    expect(machine.apply(0, [])).to.deep.equal([]);
    expect(() => machine.apply(0, [])).to.throw('cannot apply slot 0; 1 is next');
    expect(() => machine.apply(2, [])).to.throw('cannot apply slot 2; 1 is next');
    expect(machine.apply(1, [])).to.deep.equal([]);
  });

  it('throws for a command of an unknown kind', () => {
    const machine = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
    const unknownKind = Uint8Array.from([0x7a, 0x00]);
    thrown(() => machine.apply(0, [unknownKind]), UnknownCommand);
  });

  it('raises the state version, never lowers it, and throws for an unsupported one', () => {
    const machine = new KeyValueStateMachine({
      sessionParameters: defaultSessionParameters,
      initialStateVersion: 1,
    });
    for (const [slot, stateVersion, after] of [
      [0, 1, 1],
      [1, 2, 2],
      [2, 1, 2],
      [3, 3, 3],
      [4, 2, 3],
      [5, 4, 4],
      [6, 5, 5],
    ] as const) {
      const result = applyOne(machine, slot, { kind: 'raise-version', stateVersion });
      expect(result).to.deep.equal({ kind: 'version-raised', stateVersion: after });
    }
    const { message } = thrown(
      () => applyOne(machine, 7, { kind: 'raise-version', stateVersion: stateVersions.maximum + 1 }),
      UnsupportedVersion,
    );
    expect(message)
      .to.include(`state version ${stateVersions.maximum + 1}`)
      .and.to.include(`up to ${stateVersions.maximum}`);
  });

  it('refuses another write with the sequence of a recorded one, also after the installation of a snapshot', () => {
    const machine = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
    applyOne(machine, 0, { kind: 'open-session', idOffset: 0 });
    const first = writeCommand(session(1, 1), 'put', 'a', '1');
    applyOne(machine, 1, first);
    const others = (['a', 'b'] as const).flatMap((key) =>
      (['put', 'append', 'put-hash'] as const).map((kind) => writeCommand(session(1, 1), kind, key, '2')),
    );
    const restored = install(
      new KeyValueStateMachine({ sessionParameters: defaultSessionParameters }),
      chunksOf(machine),
    );
    for (const state of [machine, restored]) {
      for (const [index, other] of others.entries()) {
        const answer = applyOne(state, 2 + index, other);
        expect(answer).to.include({ kind: 'refused', refusal: 'sequence-reused' });
        expect(state.recordedResult(encodeCommand(other))).to.deep.equal(answer);
      }
      expect(applyOne(state, 8, first)).to.deep.equal({ kind: 'put' });
      expect(state.recordedResult(encodeCommand(first))).to.deep.equal({ kind: 'put' });
      expect(state.store.size).to.equal(1);
      expect(state.store.get({ kind: 'get', key: 'a' })).to.have.property('value', '1');
    }
  });

  it('accepts any copy of a write that was recorded in state version 1', () => {
    const machine = new KeyValueStateMachine({
      sessionParameters: defaultSessionParameters,
      initialStateVersion: 1,
    });
    applyOne(machine, 0, { kind: 'open-session', idOffset: 5 });
    applyOne(machine, 1, writeCommand(session(1, 1), 'put', 'a', '1'));
    applyOne(machine, 2, { kind: 'raise-version', stateVersion: 2 });
    const other = writeCommand(session(1, 1), 'put', 'b', '2');
    expect(applyOne(machine, 3, other)).to.deep.equal({ kind: 'put' });
    expect(machine.store.size).to.equal(1);
  });

  it('issues new ids in a cluster that begins with the state of another one', () => {
    const machine = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
    const open = (slot: number, idOffset: number) =>
      applyOne(machine, slot, { kind: 'open-session', idOffset });
    expect(open(0, 1000)).to.have.property('clientId', 1001);
    expect(open(1, 7)).to.have.property('clientId', 1009);
    machine.beginCluster();
    expect(applyOne(machine, 2, writeCommand(session(1009, 1), 'put', 'a', '1'))).to.include({
      refusal: 'never-issued',
    });
    expect(open(3, 500)).to.have.property('clientId', 501);
    expect(machine.sessions.size).to.equal(1);
  });
});

describe('state version 4', () => {
  const upgraded = (...before: Command[]): KeyValueStateMachine => {
    const machine = new KeyValueStateMachine({
      sessionParameters: defaultSessionParameters,
      initialStateVersion: 2,
    });
    applyAll(machine, [{ kind: 'open-session', idOffset: 0 }, ...before], 1);
    applyNext(machine, { kind: 'raise-version', stateVersion: 4 });
    return machine;
  };

  it('keeps all values, in the order of their bytes', () => {
    const keys = ['a', 'é', '\u{ffff}', '\u{1f600}', '\u{7f}'];
    const machine = upgraded(
      ...keys.map((key, index) => writeCommand(session(1, index + 1), 'put', key, `${key} ${index}`)),
    );
    for (const [index, key] of keys.entries())
      expect(machine.store.get({ kind: 'get', key })).to.have.property('value', `${key} ${index}`);
    expect(Array.from(machine.store.texts(), ([key]) => key)).to.deep.equal([
      ...['a', '\u{7f}', 'é', '\u{ffff}', '\u{1f600}'],
    ]);
    const restored = install(
      new KeyValueStateMachine({ sessionParameters: defaultSessionParameters }),
      chunksOf(machine),
    );
    expect(restored.digest()).to.deep.equal(machine.digest());
  });

  it('recognizes copies of writes that ran before, and refuses others with their sequences', () => {
    const writes = (['put', 'append', 'put-hash'] as const).map((kind, index) =>
      writeCommand(session(1, index + 1), kind, 'clé', 'grüß'),
    );
    const machine = upgraded(...writes);
    const before = machine.store.get({ kind: 'get', key: 'clé' });
    expect(writes.map((write) => applyNext(machine, write))).to.deep.equal([
      { kind: 'put' },
      { kind: 'append' },
      { kind: 'put-hash', previousValue: 'grüßgrüß' },
    ]);
    const other = writeCommand(session(1, 1), 'put', 'clé', 'grüss');
    expect(applyNext(machine, other)).to.include({ refusal: 'sequence-reused' });
    expect(machine.store.get({ kind: 'get', key: 'clé' })).to.deep.equal(before);
  });

  it('has operations that change nothing in earlier versions, where only a faulty replica proposes them', () => {
    const machine = upgraded(putCommand(session(1, 1), 'k', 'v'));
    expect(machine.store.size).to.equal(0);
  });

  it('refuses to return a value that is not text, and names the key', () => {
    const machine = upgraded();
    applyNext(machine, putCommand(session(1, 1), '\xc3\xa9', '\xff'));
    const refusal = { kind: 'refused', refusal: 'not-text', detail: 'the value of "é" is not valid UTF-8' };
    expect(machine.store.get({ kind: 'get', key: 'é' })).to.deep.equal(refusal);
    const putHash = writeCommand(session(1, 2), 'put-hash', 'é', 'x');
    expect(applyNext(machine, putHash)).to.deep.equal(refusal);
    applyNext(machine, writeCommand(session(1, 3), 'put', 'é', 'text'));
    expect(applyNext(machine, putHash), 'recorded').to.deep.equal(refusal);
    expect(machine.store.get({ kind: 'get', key: 'é' })).to.have.property('value', 'text');
  });

  it('runs an operation of the versioned store once, also after the installation of a snapshot', () => {
    const machine = upgraded();
    const commands: Command[] = [
      putCommand(session(1, 1), 'k', 'v'),
      { kind: 'store-write', session: session(1, 2), operation: { kind: 'revoke-lease', id: '7' } },
      deleteCommand(session(1, 3), 'k'),
    ];
    const results = commands.map((command) => applyNext(machine, command));
    expect(results).to.deep.equal([
      { kind: 'stored', outcome: { revision: 3, changes: 1, succeeded: [true] } },
      { kind: 'stored', outcome: 'lease-not-found' },
      { kind: 'stored', outcome: { revision: 4, changes: 1, succeeded: [true] } },
    ]);
    const restored = install(
      new KeyValueStateMachine({ sessionParameters: defaultSessionParameters }),
      chunksOf(machine),
    );
    for (const state of [machine, restored]) {
      expect(commands.map((command) => state.recordedResult(encodeCommand(command)))).to.deep.equal(results);
      expect(commands.map((command) => applyNext(state, command))).to.deep.equal(results);
      expect(applyNext(state, putCommand(session(1, 3), 'k', 'v'))).to.include({
        refusal: 'sequence-reused',
      });
      expect(state.store.size).to.equal(0);
    }
  });
});

describe('state version 5', () => {
  const register = (id: number, directory = `disk-${id}`): Command => ({
    kind: 'register',
    id: replicaId(id),
    directory: incarnation(directory),
    address: `host-${id}:1`,
  });
  const remove = (epoch: number, id: number): Command => ({
    kind: 'change-members',
    epoch,
    add: [],
    remove: idsOf(id),
  });
  /** Replica 2 is removed from slot 7 on. */
  const changed = (): KeyValueStateMachine => {
    const machine = smallMachine();
    applyEach(machine, [register(1), register(2), remove(0, 2)]);
    return machine;
  };
  const votersAt = (machine: KeyValueStateMachine, slot: number) => machine.epochAt(slot)?.voters;

  it('has commands for members that change nothing in earlier versions, where only a faulty replica proposes them', () => {
    const machine = smallMachine({ initialStateVersion: 4 });
    const founded = machine.membership;
    expect(founded).to.deep.equal(foundedBy(idsOf(1, 2)));
    for (const command of [register(1), remove(0, 2), { kind: 'settle-members', epoch: 0 } as const])
      expect(applyNext(machine, command)).to.deep.equal({
        kind: 'members-refused',
        refusal: 'not-available',
      });
    expect(machine.membership).to.equal(founded);
    applyNext(machine, { kind: 'raise-version', stateVersion: 5 });
    expect(machine.membership).to.deep.equal(founded);
    expect(applyNext(machine, register(1))).to.deep.equal({ kind: 'registered', id: 1 });
  });

  it('knows the epoch of a slot as soon as no command can change it', () => {
    const machine = smallMachine();
    expect(votersAt(machine, 4), 'before the first slot').to.deep.equal([1, 2]);
    expect(votersAt(machine, 5)).to.equal(undefined);
    applyEach(machine, [register(1), register(2)]);
    expect(votersAt(machine, 6)).to.deep.equal([1, 2]);
    expect(votersAt(machine, 7)).to.equal(undefined);
    applyNext(machine, remove(0, 2));
    expect(votersAt(machine, 6)).to.deep.equal([1, 2]);
    expect(votersAt(machine, 7)).to.deep.equal([1]);
    expect(votersAt(machine, 8)).to.equal(undefined);
  });

  it('installs the membership of a snapshot, with the epoch that is not settled', () => {
    const machine = changed();
    const restored = install(smallMachine({ members: membersOf(5) }), chunksOf(machine));
    expect(restored.membership).to.deep.equal(machine.membership);
    expect([6, 7].map((slot) => votersAt(restored, slot))).to.deep.equal([[1, 2], [1]]);
  });

  it('begins with the founders, also if the snapshot of an earlier version names others', () => {
    const earlier = smallMachine({ initialStateVersion: 4, members: membersOf(5) });
    const machine = install(smallMachine(), chunksOf(earlier));
    applyNext(machine, { kind: 'raise-version', stateVersion: 5 });
    expect(machine.membership).to.deep.equal(foundedBy(idsOf(1, 2)));
  });

  it('gives a restored cluster its own members, and ids that the backup does not name', () => {
    const five = membersOf(5);
    for (const initialStateVersion of [3, 4, 5]) {
      const backup = chunksOf(smallMachine({ initialStateVersion, members: five }));
      const machine = install(smallMachine(), backup);
      machine.beginCluster();
      expect(machine.membership).to.deep.equal(foundedBy(idsOf(1, 2), 6));
    }
    const machine = install(smallMachine({ members: five.slice(3) }), chunksOf(changed()));
    machine.beginCluster();
    expect(machine.membership).to.deep.equal(foundedBy(idsOf(4, 5)));
  });
});
