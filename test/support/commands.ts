import * as fc from 'fast-check';
import { oneKey } from '../../src/state/mvcc/key-range.js';
import type { TransactionOperation } from '../../src/state/mvcc/transaction.js';
import type { LeaseId } from '../../src/state/mvcc/version.js';
import { clientId, type Command, type Session, type WriteOperation } from '../../src/state/operation.js';
import { memberCommands } from './member-commands.js';

export const session = (id: number, sequence: number, acknowledgedThrough = 0): Session => ({
  clientId: clientId(id),
  sequence,
  acknowledgedThrough,
});

export const writeCommand = (
  writeSession: Session,
  kind: WriteOperation['kind'],
  key: string,
  value: string,
): Command => ({ kind: 'write', session: writeSession, operation: { kind, key, value } });

/** Gives a write a request id. */
export const named = (write: Command, requestId: string): Command => ({ ...write, requestId }) as Command;

const transactionCommand = (writeSession: Session, operation: TransactionOperation): Command => ({
  kind: 'store-write',
  session: writeSession,
  operation: { kind: 'transaction', transaction: { compares: [], success: [operation], failure: [] } },
});

/** Puts bytes, given as text with one code unit a byte. */
export const putCommand = (writeSession: Session, key: string, value: string, lease?: LeaseId): Command =>
  transactionCommand(writeSession, {
    kind: 'put',
    key,
    value,
    lease,
    keepsLease: false,
  });

export const deleteCommand = (writeSession: Session, key: string): Command =>
  transactionCommand(writeSession, { kind: 'delete', range: oneKey(key) });

const keys = fc.constantFrom('a', 'b', 'é');

/** Uses few sessions, sequences and keys, so that duplicates are common. */
const writes: fc.Arbitrary<Command> = fc
  .record({
    id: fc.oneof(
      { weight: 3, arbitrary: fc.integer({ min: 1, max: 2 }) },
      { weight: 1, arbitrary: fc.integer({ min: 1, max: 7 }) },
    ),
    through: fc.oneof(
      { weight: 3, arbitrary: fc.constant(0) },
      { weight: 1, arbitrary: fc.integer({ min: 0, max: 6 }) },
    ),
    above: fc.integer({ min: 1, max: 4 }),
    kind: fc.constantFrom<WriteOperation['kind']>('put', 'append', 'put-hash'),
    key: keys,
    value: fc.string({ unit: 'grapheme', maxLength: 60 }),
  })
  .map(({ id, through, above, kind, key, value }) =>
    writeCommand(session(id, through + above, through), kind, key, value),
  );

/** Mostly writes. Commands of later state versions have no effect in earlier ones. */
export const commands: fc.Arbitrary<Command> = fc.oneof(
  { weight: 12, arbitrary: writes },
  {
    weight: 3,
    arbitrary: fc.constantFrom(0, 0, 2).map((idOffset): Command => ({ kind: 'open-session', idOffset })),
  },
  {
    weight: 1,
    arbitrary: fc
      .integer({ min: 1, max: 7 })
      .map((id): Command => ({ kind: 'close-session', clientId: clientId(id) })),
  },
  { weight: 2, arbitrary: keys.map((key): Command => ({ kind: 'get', key })) },
  { weight: 3, arbitrary: memberCommands },
  {
    weight: 1,
    arbitrary: fc
      .constantFrom(1, 2, 3)
      .map((stateVersion): Command => ({ kind: 'raise-version', stateVersion })),
  },
);

/** Logs in which some commands are repeated, as when a batch is decided in two slots. */
export const logsWithDuplicates: fc.Arbitrary<readonly Command[]> = fc
  .array(fc.tuple(commands, fc.option(fc.nat({ max: 5 }), { nil: undefined })), { maxLength: 120 })
  .map((entries) => {
    const log = Array<Command>(2).fill({ kind: 'open-session', idOffset: 0 });
    for (const [command, repeatedFrom] of entries) {
      log.push(command);
      const copy = repeatedFrom === undefined ? undefined : log[log.length - 1 - repeatedFrom];
      if (copy !== undefined) log.push(copy);
    }
    return log;
  });
