import { isUtf8 } from 'node:buffer';
import { expect } from 'chai';
import fc from 'fast-check';
import { decodeCommand, encodeCommand } from '../../src/state/codec/command.js';
import type { Command } from '../../src/state/operation.js';
import { bytesWriteOf, decodeBytesWrite, type SessionWrite } from '../../src/state/codec/write-decoder.js';
import { commands, session, writeCommand } from '../support/commands.js';

/** What generated code makes of the same bytes. */
function decodedGenerically(bytes: Uint8Array): SessionWrite | undefined {
  const command = decodeCommand(bytes);
  if (command.kind !== 'write') return undefined;
  return { session: command.session, ...bytesWriteOf(command.operation) };
}

const texts = fc.oneof(
  fc.string({ maxLength: 300 }),
  fc.string({ unit: 'binary', maxLength: 150 }),
  fc.constantFrom('', '\u{feff}text', '\u{7f}', '\u{80}'),
);
const writes: fc.Arbitrary<Command> = fc
  .tuple(
    fc.constantFrom('put', 'append', 'put-hash'),
    texts.filter((key) => key !== ''),
    texts,
    fc.maxSafeNat().filter((id) => id > 0),
    fc.maxSafeNat().filter((sequence) => sequence > 0),
    fc.maxSafeNat(),
  )
  .map(([kind, key, value, id, sequence, through]) =>
    writeCommand(session(id, sequence, through), kind, key, value),
  );

describe('decodeBytesWrite', () => {
  it('decodes every write that encodeCommand encodes, like generated code', () => {
    fc.assert(
      fc.property(writes, (command) => {
        const bytes = encodeCommand(command);
        expect(decodeBytesWrite(bytes)).to.deep.equal(decodedGenerically(bytes)).and.not.equal(undefined);
      }),
      { numRuns: 1000 },
    );
  });

  it('leaves other commands to generated code', () => {
    fc.assert(
      fc.property(
        commands.filter(({ kind }) => kind !== 'write'),
        (command) => {
          expect(decodeBytesWrite(encodeCommand(command))).to.equal(undefined);
        },
      ),
    );
  });

  it('never decodes changed bytes unlike generated code', () => {
    const changes = fc.array(fc.tuple(fc.nat(), fc.nat({ max: 255 })), { minLength: 1, maxLength: 3 });
    let decoded = 0;
    fc.assert(
      fc.property(writes, changes, fc.nat({ max: 2 }), (command, bytesAt, missing) => {
        const whole = encodeCommand(command);
        const bytes = whole.slice(0, whole.length - missing);
        for (const [at, byte] of bytesAt) bytes[at % Math.min(bytes.length, 40)] = byte;
        const write = decodeBytesWrite(bytes);
        if (write === undefined) return;
        // Generated code replaces bytes that are not UTF-8.
        if (![write.key, write.value].every(({ text }) => isUtf8(Buffer.from(text, 'latin1')))) return;
        decoded += 1;
        expect(write).to.deep.equal(decodedGenerically(bytes));
      }),
      { numRuns: 5000 },
    );
    expect(decoded).to.be.above(100);
  });
});
