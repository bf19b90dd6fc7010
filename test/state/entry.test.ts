import * as fc from 'fast-check';
import { expect } from 'chai';
import { decodeCommand, encodeCommand } from '../../src/state/parts/command.js';
import { encodeWrite, encodeWriteCommand, withBatchSession } from '../../src/state/codec/encoded-write.js';
import { encodeIssuer } from '../../src/state/codec/issuer.js';
import { encodeStoreOperation } from '../../src/state/codec/store-wire.js';
import { textsOf, decodeEntry, type Entry } from '../../src/state/writes/entry.js';
import { commands, session } from '../support/commands.js';
import { transactions } from './mvcc/transactions.js';

/** The command of an entry in the form that generated code decodes. */
function commandOf(entry: Entry): unknown {
  if (entry.kind === 'other') return entry.command;
  const { operation, requestId } = entry;
  const common = { session: entry.session, ...(requestId !== undefined && { requestId }) };
  if (operation.kind === 'text') return { kind: 'write', ...common, operation: textsOf(operation) };
  return decodeCommand(encodeCommand({ kind: 'store-write', ...common, operation }));
}

const texts = fc.oneof(
  fc.string({ maxLength: 300 }),
  fc.string({ unit: 'binary', maxLength: 150 }),
  fc.constantFrom('', '\u{feff}text', '\u{7f}', '\u{80}'),
);
const optional = <Value>(values: fc.Arbitrary<Value>) => fc.option(values, { nil: undefined, freq: 2 });
const sessions = fc
  .tuple(fc.maxSafeNat(), fc.maxSafeNat(), fc.maxSafeNat())
  .map(([id, ...numbers]) => session(id || 1, ...numbers));
const writes = fc
  .tuple(
    fc.oneof(
      fc
        .record({ kind: fc.constantFrom('put', 'append', 'put-hash'), key: texts, value: texts })
        .map(encodeWrite),
      transactions.map((transaction) => encodeStoreOperation({ kind: 'transaction', transaction })),
    ),
    optional(sessions),
    fc.constantFrom('', 'id'),
  )
  .map(([write, own, requestId]) => encodeWriteCommand({ ...write, requestId }, own));

describe('a log entry', () => {
  it('is decoded as generated code decodes it, with the session of its batch and its issuer', async () => {
    const issuers = fc.record({ fence: fc.maxSafeNat(), user: fc.constantFrom('', 'app', '\xff') });
    await fc.assert(
      fc.property(
        fc.oneof(writes, commands.map(encodeCommand)),
        optional(issuers),
        optional(sessions),
        (command, issuer, ofBatch) => {
          const issued = issuer ? Buffer.concat([encodeIssuer(issuer), command]) : command;
          const entry = decodeEntry(ofBatch ? withBatchSession(issued, ofBatch) : issued);
          expect(commandOf(entry)).to.deep.equal(decodeCommand(command));
          expect(entry.issuer).to.deep.equal(issuer ?? { fence: 0, user: '' });
          if (entry.kind === 'write') expect(entry.batchSession).to.deep.equal(ofBatch);
        },
      ),
      { numRuns: 2000 },
    );
  });

  it('is decoded as generated code decodes it after damage, and a check accepts no other', async () => {
    const changes = fc.array(fc.tuple(fc.nat(200), fc.nat(255)), { minLength: 1, maxLength: 3 });
    let decoded = 0;
    await fc.assert(
      fc.property(writes, changes, fc.constantFrom(0, 0, 1, 2), (whole, bytesAt, missing) => {
        const bytes = Buffer.from(whole.subarray(0, whole.length - missing));
        for (const [at, byte] of bytesAt) bytes[at % bytes.length] = byte;
        try {
          decodeEntry(bytes, true);
        } catch {
          return;
        }
        decoded += 1;
        expect(commandOf(decodeEntry(bytes))).to.deep.equal(decodeCommand(bytes));
      }),
      { numRuns: 5000 },
    );
    expect(decoded).to.be.above(100);
  });

  it('does not copy the value of a put with a lease, a user and a request id', () => {
    const lease = '9223372036854775807';
    const success = [{ kind: 'put', key: 'k', value: 'before', lease, keepsLease: false }] as const;
    const write = encodeStoreOperation({
      kind: 'transaction',
      transaction: { compares: [], success, failure: [] },
    });
    const issuer = encodeIssuer({ fence: 3, user: 'app' });
    const bytes = Buffer.from(encodeWriteCommand({ ...write, requestId: 'id', issuer }, undefined));
    const entry = decodeEntry(bytes);
    bytes.write('behind', bytes.indexOf('before'));
    expect(entry).to.have.deep.nested.property('operation.transaction.success[0]', {
      ...success[0],
      value: Buffer.from('behind'),
    });
  });
});
