import * as fc from 'fast-check';
import { expect } from 'chai';
import { Command as CommandMessage, Transaction } from '../../gen/synod/kv/v1/command.js';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import { decodeCommand, encodeCommand, UnknownCommand } from '../../src/state/parts/command.js';
import { commandProblem } from '../../src/state/command-check.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { clientId, type Command } from '../../src/state/operation.js';
import { encodeTransaction } from '../../src/state/codec/transaction-codec.js';
import { commands, deleteCommand, putCommand, session, writeCommand } from '../support/commands.js';
import { idsOf } from '../support/registries.js';
import { thrown } from '../support/rejection.js';
import { transactions } from './mvcc/transactions.js';

const bytesOf = (hex: string): Uint8Array => Uint8Array.from(Buffer.from(hex, 'hex'));

/** Encodings in existing logs, which must stay readable. */
const encodings: readonly (readonly [command: Command, hex: string])[] = [
  [writeCommand(session(1, 3, 2), 'put', 'k', 'v'), '0a060801100318021a060a016b120176'],
  [writeCommand(session(1, 3, 2), 'append', 'k', 'v'), '0a0608011003180222060a016b120176'],
  [writeCommand(session(300, 1), 'put-hash', 'é', ''), '0a0508ac0210012a040a02c3a9'],
  [{ kind: 'get', key: 'k' }, '12030a016b'],
  [{ kind: 'open-session', idOffset: 0 }, '3200'],
  [{ kind: 'open-session', idOffset: 300 }, '320308ac02'],
  [{ kind: 'close-session', clientId: clientId(7) }, '3a020807'],
  [{ kind: 'raise-version', stateVersion: 1 }, '42020801'],
  [
    putCommand(session(1, 3, 2), 'k', '\xff', '-1'),
    '0a060801100318024a1512130a110a016b1201ff18ffffffffffffffffff01',
  ],
  [deleteCommand(session(1, 3, 2), 'k'), '0a060801100318024a07120512030a016b'],
  [
    { kind: 'store-write', session: session(1, 3, 2), operation: { kind: 'compact', revision: 300 } },
    '0a06080110031802520308ac02',
  ],
  [
    {
      kind: 'store-write',
      session: session(1, 3, 2),
      operation: { kind: 'grant-lease', id: '9223372036854775807', ttlSeconds: 60 },
    },
    '0a060801100318025a0c08ffffffffffffffff7f103c',
  ],
  [
    { kind: 'store-write', session: session(1, 3, 2), operation: { kind: 'revoke-lease', id: '7' } },
    '0a0608011003180262020807',
  ],
  [{ kind: 'renew-leases', ids: ['7', '-1'] }, '6a0d080708ffffffffffffffffff01'],
  [{ kind: 'expire-lease', id: '7', renewal: 300 }, '7205080710ac02'],
  [
    { kind: 'set-limits', quotaBytes: 5, isDefault: true, historyBytes: 6, requests: undefined },
    'aa0106080510011806',
  ],
  [
    {
      kind: 'set-limits',
      quotaBytes: 5,
      isDefault: true,
      historyBytes: 6,
      requests: { bytes: 1024, operations: 7 },
    },
    'aa010d08051001180622050880081007',
  ],
  [{ kind: 'set-alarm', member: '7', isActive: true }, 'b2010408071001'],
  [
    { kind: 'register', id: undefined, directory: incarnation('d'), address: 'h:1' },
    '8201081201641a03683a31',
  ],
  [
    { kind: 'register', id: replicaId(3), directory: incarnation('d'), address: 'h:1' },
    '82010a08031201641a03683a31',
  ],
  [{ kind: 'change-members', epoch: 1, add: idsOf(4, 300), remove: idsOf(3) }, '8a010a0801120304ac021a0103'],
  [{ kind: 'settle-members', epoch: 1 }, '9201020801'],
];

describe('the encoding of commands', () => {
  it('round-trips', async () => {
    await fc.assert(
      fc.property(commands, (command) => {
        expect(decodeCommand(encodeCommand(command))).to.deep.equal(command);
      }),
    );
  });

  it('round-trips for transactions', async () => {
    await fc.assert(
      fc.property(transactions, (transaction) => {
        const operation = { kind: 'transaction', transaction } as const;
        const command: Command = { kind: 'store-write', session: session(1, 1), operation };
        expect(decodeCommand(encodeCommand(command))).to.deep.equal(command);
      }),
    );
  });

  it('has the bytes of generated code for transactions', async () => {
    await fc.assert(
      fc.property(transactions, fc.maxSafeInteger(), (generated, operand) => {
        const range = { key: 'k', end: '' };
        const compare = { range, relation: 'less', target: 'mod', operand } as const;
        const transaction = { ...generated, compares: [...generated.compares, compare] };
        const bytes = encodeTransaction(transaction);
        const kind = { $case: 'transaction', value: Transaction.decode(bytes) } as const;
        expect(bytes).to.deep.equal(Buffer.from(Transaction.encode(kind.value).finish()));
        const command = CommandMessage.encode({
          session: session(1, 1),
          requestId: '',
          issuer: undefined,
          batchSession: undefined,
          kind,
        }).finish();
        expect(decodeCommand(command)).to.deep.include({
          operation: { kind: 'transaction', transaction },
        });
      }),
      { numRuns: 1000 },
    );
  });

  it('does not change between versions', () => {
    for (const [command, hex] of encodings) {
      expect(Buffer.from(encodeCommand(command)).toString('hex'), command.kind).to.equal(hex);
      expect(decodeCommand(bytesOf(hex))).to.deep.equal(command);
    }
  });

  it('rejects an unknown kind with UnknownCommand', () => {
    const unknownField = '7a00';
    const sessionOnly = '0a0408011003';
    for (const hex of ['', unknownField, sessionOnly, sessionOnly + unknownField]) {
      thrown(() => decodeCommand(bytesOf(hex)), UnknownCommand);
    }
  });

  it('rejects a write without a session before state version 11, or with an invalid client id', () => {
    const earlier = { sessionParameters: defaultSessionParameters, maximumStateVersion: 10 };
    expect(commandProblem(bytesOf('1a060a016b120176'), earlier)).to.equal('the write has no session');
    expect(() => decodeCommand(bytesOf('0a0210011a060a016b120176'))).to.throw(RangeError, 'client_id 0');
    expect(() => decodeCommand(bytesOf('3a00'))).to.throw(RangeError, 'client_id 0');
  });

  it('rejects truncated bytes', () => {
    expect(() => decodeCommand(bytesOf('12030a01'))).to.throw(Error);
  });
});
