import { expect } from 'chai';
import * as fc from 'fast-check';
import { encodeCommand } from '../../../src/state/parts/command.js';
import { defaultSessionParameters, valueLimitBytes } from '../../../src/state/limits.js';
import { stateVersions } from '../../../src/state/versions.js';
import { clientId, type Command } from '../../../src/state/operation.js';
import { chunkLimitBytes, InvalidSnapshot } from '../../../src/state/chunks/format.js';
import { KeyValueStateMachine } from '../../../src/state/machine.js';
import { replicaId } from '../../../src/replicated-log/ids.js';
import { logsWithDuplicates, session, writeCommand } from '../../support/commands.js';
import {
  applyEach,
  applyNext,
  digestHex,
  install,
  chunksOf,
  smallMachine,
} from '../../support/key-value-states.js';

const open: Command = { kind: 'open-session', idOffset: 0 };
const hex = (chunks: Iterable<Uint8Array>): string[] =>
  Array.from(chunks, (chunk) => Buffer.from(chunk).toString('hex'));
const logWithCut = fc.tuple(logsWithDuplicates, fc.nat()).map(([log, at]) => ({
  before: log.slice(0, at % (log.length + 1)),
  after: log.slice(at % (log.length + 1)),
}));

/** A text without repetitions, so that no two chunks are equal. `filling` follows each number. */
const countedText = (bytes: number, filling = ''): string => {
  const count = Math.floor(bytes / (8 + Buffer.byteLength(filling)));
  const texts = Array.from({ length: count }, (_, index) => String(index).padStart(8, '0') + filling).join(
    '',
  );
  return texts + 'x'.repeat(bytes - Buffer.byteLength(texts));
};

/** Sessions, replies and values large enough that each kind of fragment is split over chunks. */
const largeState = (): KeyValueStateMachine => {
  const machine = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  applyEach(machine, [open, open, open]);
  const cycle = [countedText(valueLimitBytes), countedText(valueLimitBytes, 'é€😀'), countedText(300_000)];
  let sequence = 0;
  for (const [index, value] of cycle.entries()) {
    for (const [id, kind] of [
      [2, 'put'],
      [2, 'put-hash'],
      [3, 'put'],
    ] as const) {
      sequence += 1;
      applyNext(machine, writeCommand(session(id, sequence), kind, `k${index}`, value));
    }
  }
  for (let reply = 1; reply <= 1000; reply += 1) {
    applyNext(machine, writeCommand(session(1, reply), 'put-hash', `n${reply % 7}`, 'é'.repeat(100)));
    applyNext(machine, writeCommand(session(1, 1000 + reply, reply), 'put', `m${reply}`, 'v'.repeat(500)));
  }
  return machine;
};

describe('a snapshot of the key/value state', () => {
  it('contains the state at its creation, although commands are applied while it is written', async () => {
    await fc.assert(
      fc.property(logWithCut, ({ before, after }) => {
        const [machine, fresh] = [smallMachine(), smallMachine()];
        applyEach(machine, before);
        applyEach(fresh, before);
        const snapshot = machine.snapshot();
        const chunks = snapshot.chunks()[Symbol.iterator]();
        const written: Uint8Array[] = [];
        const rest = [...after];
        for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
          written.push(next.value);
          applyEach(machine, rest.splice(0, Math.ceil(after.length / 4)));
        }
        applyEach(machine, rest);
        expect(hex(written)).to.deep.equal(hex(chunksOf(fresh)));
        expect(hex(snapshot.chunks()), 'written again').to.deep.equal(hex(written));
        expect(snapshot.digest).to.deep.equal(fresh.digest());
        expect(snapshot.through).to.equal(fresh.applied);
      }),
      { numRuns: 300 },
    );
  });

  it('does not change the state', async () => {
    await fc.assert(
      fc.property(logsWithDuplicates, (log) => {
        const [watched, left] = [smallMachine(), smallMachine()];
        const results = log.map((command) => {
          watched.snapshot();
          return applyNext(watched, command);
        });
        expect(results).to.deep.equal(applyEach(left, log));
        expect(hex(chunksOf(watched))).to.deep.equal(hex(chunksOf(left)));
      }),
    );
  });

  it('continues after the installation with the same results, digests and sessions', async () => {
    await fc.assert(
      fc.property(logWithCut, ({ before, after }) => {
        const [all, installed] = [smallMachine(), smallMachine()];
        applyEach(all, before);
        install(installed, chunksOf(all));
        expect(installed.applied).to.equal(all.applied);
        for (const command of after) {
          expect(applyNext(installed, command)).to.deep.equal(applyNext(all, command));
          expect(digestHex(installed)).to.equal(digestHex(all));
        }
        expect(hex(chunksOf(installed))).to.deep.equal(hex(chunksOf(all)));
        expect(installed.sessions.repliesBytes).to.equal(all.sessions.repliesBytes);
      }),
      { numRuns: 300 },
    );
  });

  it('replaces an older state completely', () => {
    const [ahead, behind] = [smallMachine(), smallMachine()];
    const log = [open, writeCommand(session(1, 1), 'put', 'old', 'x')];
    applyEach(ahead, [...log, writeCommand(session(1, 2), 'put', 'new', 'y'), open]);
    applyEach(behind, log);
    applyNext(behind, writeCommand(session(1, 2), 'put', 'other', 'z'));
    install(behind, chunksOf(ahead));
    expect(digestHex(behind)).to.equal(digestHex(ahead));
    expect(behind.store.get({ kind: 'get', key: 'other' })).to.have.property('found', false);
    expect(() => behind.apply(3, [])).to.throw('4 is next');
    expect(applyNext(behind, open)).to.deep.equal({ kind: 'session-opened', clientId: 3 });
  });

  it('does not affect the current state before the installation', () => {
    const [source, target] = [smallMachine(), smallMachine()];
    applyEach(source, [open, writeCommand(session(1, 1), 'put', 'k', 'v')]);
    const builder = target.builder();
    const before = digestHex(target);
    for (const chunk of chunksOf(source)) {
      builder.take(chunk);
      expect(digestHex(target)).to.equal(before);
    }
    expect(() => builder.install()).to.throw('only a finished snapshot can be installed');
    expect(builder.finish()).to.deep.equal({ through: 1, digest: source.digest() });
    expect(digestHex(target)).to.equal(before);
    builder.install();
    expect(digestHex(target)).to.equal(digestHex(source));
    expect(() => builder.install(), 'twice').to.throw('only a finished snapshot');
  });

  it('is rejected if it is older than the state', () => {
    const [older, newer] = [smallMachine(), smallMachine()];
    applyEach(newer, [open, open]);
    applyEach(older, [open]);
    expect(() => install(newer, chunksOf(older))).to.throw('a snapshot through 0 cannot follow slot 1');
    expect(() => install(newer, chunksOf(smallMachine()))).to.throw('through nothing cannot follow slot 1');
    expect(applyNext(newer, open)).to.deep.equal({ kind: 'session-opened', clientId: 3 });
  });

  it('can contain the initial state', () => {
    const snapshot = smallMachine().snapshot();
    expect(snapshot.through).to.equal(undefined);
    const installed = install(smallMachine(), snapshot.chunks());
    expect(installed.applied).to.equal(undefined);
    expect(applyNext(installed, open)).to.deep.equal({ kind: 'session-opened', clientId: 1 });
  });

  it('holds a replica with the highest id', () => {
    const members = [{ id: replicaId(Number.MAX_SAFE_INTEGER), address: 'host:4000' }];
    const machine = smallMachine({ members });
    expect(install(smallMachine(), chunksOf(machine)).membership).to.deep.equal(machine.membership);
  });
});

describe('the chunks of a large snapshot', () => {
  let machine: KeyValueStateMachine;
  let chunks: Uint8Array[];

  before(() => {
    machine = largeState();
    chunks = chunksOf(machine);
  });

  it('are at most 256 KiB each, and few', () => {
    const bytes = chunks.map((chunk) => chunk.length);
    expect(Math.max(...bytes))
      .to.be.at.most(chunkLimitBytes)
      .and.above(chunkLimitBytes - 64);
    const total = bytes.reduce((sum, length) => sum + length);
    expect(chunks.length).to.be.below(2 * (total / chunkLimitBytes));
  });

  it('hold values and replies of any size and with any characters', () => {
    const installed = install(
      new KeyValueStateMachine({ sessionParameters: defaultSessionParameters }),
      chunks,
    );
    expect(digestHex(installed)).to.equal(digestHex(machine));
    expect(hex(chunksOf(installed))).to.deep.equal(hex(chunks));
    for (const key of ['k0', 'k1', 'k2', 'm1000', 'n3']) {
      expect(installed.store.get({ kind: 'get', key })).to.deep.equal(
        machine.store.get({ kind: 'get', key }),
      );
    }
    const copy = encodeCommand(writeCommand(session(2, 5), 'put-hash', 'k1', ''));
    expect(installed.recordedResult(copy))
      .to.deep.equal(machine.recordedResult(copy))
      .and.not.to.equal(undefined);
    const append = writeCommand(session(3, 10), 'append', 'k0', 'x');
    expect(applyNext(installed, append))
      .to.deep.equal(applyNext(machine, append))
      .and.include({ kind: 'refused' });
  });

  it('are rejected if one is missing, duplicated or out of order', () => {
    const attempt = (changed: readonly Uint8Array[]) => () => {
      const builder = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters }).builder();
      for (const chunk of changed) builder.take(chunk);
      builder.finish();
    };
    expect(attempt(chunks)).not.to.throw();
    for (const [index, chunk] of chunks.entries()) {
      expect(attempt(chunks.toSpliced(index, 1)), `without chunk ${index}`).to.throw(InvalidSnapshot);
      expect(attempt(chunks.toSpliced(index, 0, chunk)), `chunk ${index} twice`).to.throw();
      if (index === 0) continue;
      const swapped = chunks.with(index, chunks[index - 1]!).with(index - 1, chunk);
      expect(attempt(swapped), `chunk ${index} before ${index - 1}`).to.throw(InvalidSnapshot);
    }
  });
});

describe('the recorded result of a write', () => {
  it('is available until the client acknowledges it, and reading it changes nothing', () => {
    const machine = smallMachine();
    const write = writeCommand(session(1, 1), 'put-hash', 'k', 'v');
    const recorded = (command: Command) => machine.recordedResult(encodeCommand(command));
    expect(recorded(write), 'no session').to.equal(undefined);
    applyNext(machine, open);
    expect(recorded(write), 'not applied').to.equal(undefined);
    const answer = applyNext(machine, write);
    const digest = digestHex(machine);
    expect(recorded(write)).to.deep.equal(answer);
    expect(recorded(writeCommand(session(1, 2, 1), 'put', 'k', 'v')), 'another sequence').to.equal(undefined);
    for (const command of [open, { kind: 'get', key: 'k' }] as const) {
      expect(recorded(command)).to.equal(undefined);
    }
    expect(digestHex(machine)).to.equal(digest);
    applyNext(machine, writeCommand(session(1, 2, 1), 'put', 'k', 'v'));
    expect(recorded(write), 'acknowledged').to.equal(undefined);
    applyNext(machine, { kind: 'close-session', clientId: clientId(1) });
    expect(recorded(writeCommand(session(1, 2, 1), 'put', 'k', 'v')), 'ended').to.equal(undefined);
  });

  it('is available after the installation of a snapshot', () => {
    const [machine, installed] = [smallMachine(), smallMachine()];
    const write = writeCommand(session(1, 1), 'put-hash', 'k', 'v');
    applyEach(machine, [open, writeCommand(session(1, 2), 'put', 'k', 'before'), write]);
    install(installed, chunksOf(machine));
    expect(installed.recordedResult(encodeCommand(write))).to.deep.equal({
      kind: 'put-hash',
      previousValue: 'before',
    });
  });
});

describe('checkpoints', () => {
  const checkpointsAfter = (log: readonly Command[], from: KeyValueStateMachine | undefined) => {
    const checkpoints: string[] = [];
    const machine = smallMachine({
      checkpointIntervalSlots: 4,
      onCheckpoint: (slot, digest) => checkpoints.push(`${slot} ${Buffer.from(digest).toString('hex')}`),
    });
    if (from !== undefined) install(machine, chunksOf(from));
    applyEach(machine, log);
    return checkpoints;
  };

  it('follow each slot above 0 that is a multiple of the interval, with the digest after that slot', () => {
    const log = Array<Command>(10).fill(open);
    const digestAfter = (count: number) => digestHex(withLog(log.slice(0, count)));
    expect(checkpointsAfter(log, undefined)).to.deep.equal([`4 ${digestAfter(5)}`, `8 ${digestAfter(9)}`]);
  });

  it('are the same after the installation of a snapshot', () => {
    const log = Array<Command>(10).fill(open);
    expect(checkpointsAfter(log.slice(3), withLog(log.slice(0, 3)))).to.deep.equal(
      checkpointsAfter(log, undefined),
    );
  });

  it('have a default interval of 1,024 slots', () => {
    const slots: number[] = [];
    const machine = smallMachine({ onCheckpoint: (slot) => slots.push(slot) });
    for (let slot = 0; slot <= 2100; slot += 1) machine.apply(slot, []);
    expect(slots).to.deep.equal([1024, 2048]);
  });
});

const withLog = (log: readonly Command[]): KeyValueStateMachine => {
  const machine = smallMachine();
  applyEach(machine, log);
  return machine;
};

describe('the state of a restored cluster', () => {
  it('has the data and the last slot, the latest state version, and no sessions', () => {
    const machine = smallMachine({ initialStateVersion: 1 });
    applyEach(machine, [open, open, writeCommand(session(1, 1), 'put', 'k', 'v')]);
    machine.beginCluster();
    const restored = install(smallMachine(), chunksOf(machine));
    expect(restored.applied).to.equal(2);
    expect(restored.stateVersion).to.equal(stateVersions.maximum);
    expect(restored.sessions.size).to.equal(0);
    expect(restored.sessions.repliesBytes).to.equal(0);
    expect(restored.store.get({ kind: 'get', key: 'k' })).to.have.property('value', 'v');
    expect(applyNext(restored, writeCommand(session(2, 1), 'put', 'k', 'w'))).to.include({
      refusal: 'never-issued',
    });
    const opened = applyNext(restored, { kind: 'open-session', idOffset: 70 });
    expect(opened).to.deep.equal({ kind: 'session-opened', clientId: 71 });
  });
});
