import { expect } from 'chai';
import * as fc from 'fast-check';
import { digestOf } from '../../../src/state/digest/digest.js';
import { Hasher, HashSum, type Hash64 } from '../../../src/runtime/hash.js';
import { appendText, hashText, sliceEnd } from '../../../src/runtime/hashed-text.js';
import { RecentRequests } from '../../../src/state/sessions/recent-requests.js';
import { defaultSessionParameters, valueLimitBytes } from '../../../src/state/limits.js';
import { stateVersionOf } from '../../../src/state/versions.js';
import type { Command } from '../../../src/state/operation.js';
import { entryHash } from '../../../src/state/upgrade/entries.js';
import { Store } from '../../../src/state/upgrade/store.js';
import { foundedBy } from '../../../src/replicated-log/membership.js';
import { logsWithDuplicates, session, writeCommand } from '../../support/commands.js';
import {
  applyEach,
  applyNext,
  digestHex,
  install,
  chunksOf,
  smallMachine,
  smallParameters,
} from '../../support/key-value-states.js';
import { referenceDigest, referenceMembershipHash } from './reference-digest.js';
import { ReferenceState } from '../reference-state.js';

const wordsOf = ({ first, second }: Hash64): readonly [number, number] => [first, second];
const hashOf = (text: string) => wordsOf(new Hasher().text(text).finish());
const bitsSet = (word: number): number => (word >>> 0).toString(2).replaceAll('0', '').length;

describe('Hasher', () => {
  it('does not depend on how a text is split', async () => {
    await fc.assert(
      fc.property(fc.array(fc.string({ unit: 'binary' })), (texts) => {
        const hash = new Hasher();
        for (const text of texts) hash.text(text);
        expect(wordsOf(hash.finish())).to.deep.equal(hashOf(texts.join('')));
      }),
    );
  });

  it('continues with appended text', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'grapheme' }), fc.string({ unit: 'grapheme' }), (text, suffix) => {
        expect(appendText(hashText(text), suffix)).to.deep.equal(hashText(text + suffix));
        expect(hashText(text).bytes).to.equal(Buffer.byteLength(text));
      }),
    );
  });

  it('separates the end of a key from the beginning of its value', () => {
    const hashes = ['', 'a', 'ab', 'abc'].map((key) =>
      wordsOf(entryHash({ key: hashText(key), value: hashText('abc'.slice(key.length)) })).join(),
    );
    expect(new Set(hashes)).to.have.lengthOf(4);
  });

  it('changes about half of the bits of each word for any changed bit of the text', () => {
    const text = 'the quick brown fox';
    const [first, second] = hashOf(text);
    const changed = Array.from(text, (unit, index) =>
      [0, 1, 2, 3, 4, 5, 6].map((bit) => {
        const flipped = String.fromCharCode(unit.charCodeAt(0) ^ (1 << bit));
        return hashOf(text.slice(0, index) + flipped + text.slice(index + 1));
      }),
    ).flat();
    for (const [word, before] of [first, second].entries()) {
      const counts = changed.map((hash) => bitsSet(hash[word]! ^ before));
      expect(counts.reduce((sum, count) => sum + count) / counts.length).to.be.within(15, 17);
      expect(Math.min(...counts)).to.be.at.least(4);
    }
  });

  it('distinguishes texts of zero characters by their length', () => {
    const hashes = [0, 1, 2, 3, 1000].map((length) => hashOf('\0'.repeat(length)).join());
    expect(new Set(hashes)).to.have.lengthOf(5);
  });

  it('distinguishes numbers with the same low 32 bits', () => {
    const hashes = [1, 2 ** 32 + 1, 2 ** 33 + 1, Number.MAX_SAFE_INTEGER].map((value) =>
      wordsOf(new Hasher().number(value).finish()).join(),
    );
    expect(new Set(hashes)).to.have.lengthOf(4);
  });

  it('sums hashes in any order, and subtracts them', () => {
    const hashes = ['a', 'b', 'c'].map((text) => new Hasher().text(text).finish());
    const [forth, back, without] = [new HashSum(), new HashSum(), new HashSum()];
    for (const hash of hashes) forth.add(hash);
    for (const hash of hashes.toReversed()) back.add(hash);
    expect(wordsOf(forth)).to.deep.equal(wordsOf(back));
    forth.subtract(hashes[1]!);
    without.add(hashes[0]!);
    without.add(hashes[2]!);
    expect(wordsOf(forth)).to.deep.equal(wordsOf(without));
  });
});

describe('sliceEnd', () => {
  it('returns the longest slice that fits, without splitting a code point', () => {
    const text = 'aé€😀b';
    const ends = [0, 1, 2, 3, 5, 6, 9, 10, 11, 99].map((limitBytes) => sliceEnd(text, 0, limitBytes));
    expect(ends).to.deep.equal([0, 1, 1, 2, 2, 3, 3, 5, 6, 6]);
    expect(sliceEnd(text, 3, 4)).to.equal(5);
  });
});

describe('the digest of the state', () => {
  it('equals the digest that the reference computes from scratch, after every command of random logs', async () => {
    await fc.assert(
      fc.property(logsWithDuplicates, fc.constantFrom(1, 2, 3), (log, initialStateVersion) => {
        const machine = smallMachine({ initialStateVersion });
        const reference = new ReferenceState(smallParameters, initialStateVersion);
        for (const command of log) {
          // The digests of later versions are compared with those of restored states.
          if (command.kind === 'raise-version' && stateVersionOf(command.stateVersion).hasVersionedStore)
            continue;
          applyNext(machine, command);
          reference.apply(command);
          expect(digestHex(machine)).to.equal(referenceDigest(reference));
        }
      }),
      { numRuns: 100 },
    );
  });

  it('has a hash of the membership from state version 5 on', async () => {
    await fc.assert(
      fc.property(logsWithDuplicates, fc.constantFrom(5, 15, 16), (log, initialStateVersion) => {
        const machine = smallMachine({ initialStateVersion });
        const reference = new ReferenceState(smallParameters, initialStateVersion);
        for (const command of log) {
          applyNext(machine, command);
          reference.apply(command);
          expect(digestHex(machine).slice(2 * 124, 2 * 132)).to.equal(
            referenceMembershipHash(reference.membership),
          );
        }
      }),
    );
  });

  it('does not depend on when it is computed', async () => {
    await fc.assert(
      fc.property(logsWithDuplicates, (log) => {
        const [often, once] = [smallMachine(), smallMachine()];
        for (const command of log) {
          applyNext(often, command);
          often.digest();
        }
        applyEach(once, log);
        expect(digestHex(once)).to.equal(digestHex(often));
      }),
    );
  });

  it('depends on the state, not on its history, up to state version 3', () => {
    const open: Command = { kind: 'open-session', idOffset: 0 };
    // Acknowledges the others, because recorded replies identify their writes.
    const last = writeCommand(session(1, 3, 2), 'put', 'm', '');
    const [one, other] = [3, 3].map((initialStateVersion) => smallMachine({ initialStateVersion }));
    applyEach(one!, [
      open,
      writeCommand(session(1, 1), 'put', 'k', 'ab'),
      writeCommand(session(1, 2, 1), 'put', 'l', 'x'),
      last,
    ]);
    applyEach(other!, [
      open,
      writeCommand(session(1, 1), 'put', 'l', 'x'),
      writeCommand(session(1, 2, 1), 'put', 'k', 'ab'),
      last,
    ]);
    expect(digestHex(one!)).to.equal(digestHex(other!));
  });

  it('covers more sessions than one batch of changed entries', () => {
    const options = { sessionParameters: { ...smallParameters, sessionLimit: 2000 } };
    const [one, other] = [smallMachine(options), smallMachine(options)];
    for (const machine of [one, other]) {
      applyEach(machine, Array<Command>(1000).fill({ kind: 'open-session', idOffset: 0 }));
      for (let id = 1000; id > 0; id -= 1) {
        applyNext(machine, writeCommand(session(id, 1), 'put', 'k', 'v'));
        if (machine === other) machine.digest();
      }
    }
    expect(digestHex(one)).to.equal(digestHex(other));
    expect(digestHex(install(smallMachine(options), chunksOf(one)))).to.equal(digestHex(one));
  });
});

describe('the digest changes', () => {
  const open: Command = { kind: 'open-session', idOffset: 0 };
  const log: readonly Command[] = [
    open,
    open,
    writeCommand(session(1, 1), 'put', 'k', 'some'),
    writeCommand(session(2, 1), 'put-hash', 'l', 'value'),
    writeCommand(session(1, 2), 'append', 'k', ' text'),
  ];
  const digestAfter = (commands: readonly Command[]): string => {
    const machine = smallMachine();
    applyEach(machine, commands);
    return digestHex(machine);
  };
  const replaced = (index: number, command: Command): readonly Command[] => log.with(index, command);

  const changedLogs: readonly (readonly [what: string, log: readonly Command[]])[] = [
    ['a value', replaced(2, writeCommand(session(1, 1), 'put', 'k', 'same'))],
    ['an appended value', replaced(4, writeCommand(session(1, 2), 'append', 'k', ' test'))],
    ['a key', replaced(3, writeCommand(session(2, 1), 'put-hash', 'm', 'value'))],
    ['the acknowledgement', replaced(3, writeCommand(session(2, 2, 1), 'put-hash', 'l', 'value'))],
    ['the sequence of a reply', replaced(3, writeCommand(session(2, 2), 'put-hash', 'l', 'value'))],
    ['the kind of a reply', replaced(4, writeCommand(session(1, 2), 'put', 'k', 'some text'))],
    ['the session of a reply', replaced(3, writeCommand(session(1, 3), 'put-hash', 'l', 'value'))],
    ['the order of use', [log[0]!, log[1]!, log[2]!, log[4]!, log[3]!]],
    ['the count of uses', [...log, log[4]!]],
    ['another write of the same kind', replaced(4, writeCommand(session(1, 2), 'append', 'k', ' texT'))],
    ['the random offset of ids', replaced(0, { kind: 'open-session', idOffset: 1 })],
    ['the counter of sessions', [...log, open, { kind: 'close-session', clientId: session(3, 1).clientId }]],
  ];
  for (const [what, changed] of changedLogs) {
    it(`with ${what}`, () => {
      expect(digestAfter(changed)).not.to.equal(digestAfter(log));
      expect(digestAfter([...log])).to.equal(digestAfter(log));
    });
  }

  it('with the text of a reply, although the values are equal', () => {
    const ends = ['one', 'two'].map((text) =>
      digestAfter([
        open,
        writeCommand(session(1, 1), 'put', 'k', text),
        writeCommand(session(1, 2), 'put-hash', 'k', 'x'),
        writeCommand(session(1, 3), 'put', 'k', 'same'),
      ]),
    );
    expect(ends[0]).not.to.equal(ends[1]);
  });

  it('with the state version', () => {
    const { sessions } = smallMachine();
    const [store, requests, membership] = [new Store().counters, new RecentRequests(), foundedBy([])];
    const [one, two] = [2, 3].map((stateVersion) =>
      digestOf({ store, sessions, requests, version: stateVersionOf(stateVersion), membership }),
    );
    expect(one).not.to.deep.equal(two);
  });

  it('with a recorded refusal', () => {
    const ends = ['x', 'xx'].map((suffix) => {
      const machine = smallMachine({ sessionParameters: defaultSessionParameters });
      applyEach(machine, [
        open,
        writeCommand(session(1, 1), 'put', 'k', 'v'.repeat(valueLimitBytes)),
        writeCommand(session(1, 2), 'append', 'k', suffix),
      ]);
      return digestHex(machine);
    });
    expect(ends[0]).not.to.equal(ends[1]);
  });
});
