/**
 * Decodes the commands of the log. Every write of a client, of either API and of any state version, becomes one `Write`, whose values
 * are still the bytes of its batch. Writes of keys are read by hand, and generated code decodes all other commands.
 */

import { Issuer as IssuerMessage } from '../../../gen/synod/admin/v1/admin.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { Reader } from '../../runtime/protobuf.js';
import type { Issuer } from '../administration.js';
import { decodeCommand } from '../parts/command.js';
import { readSession, commandTags, argumentTags } from '../codec/encoded-write.js';
import { readIssuer } from '../codec/issuer.js';
import type { WriteOperation, Session, SessionOperation, Command, WriteCommand } from '../operation.js';
import { ownerField } from '../auth/owner.js';
import { readTransaction } from '../codec/transaction-codec.js';

/** A write of `KVService`. */
export interface TextWrite {
  readonly kind: 'text';
  readonly action: WriteOperation['kind'];
  readonly key: Buffer;
  readonly value: Buffer;
}

export interface Write {
  readonly kind: 'write';
  /** Covers this write, and those after it in the batch that have no session (R9). */
  readonly batchSession: Session | undefined;
  readonly issuer: Issuer;
  readonly session: Session | undefined;
  readonly operation: SessionOperation | TextWrite;
  readonly requestId: string | undefined;
  /** The whole command. */
  readonly bytes: Uint8Array;
}

export type Entry =
  | Write
  | { readonly kind: 'other'; readonly command: Exclude<Command, WriteCommand>; readonly issuer: Issuer };

/** Stands for the issuer of a command that has none. */
export const noIssuer: Issuer = { fence: 0, user: '' };

const optionalSession = (reader: Reader, tag: number): Session | undefined =>
  reader.isNext(tag) ? reader.message(tag, readSession) : undefined;

function readTextWrite(reader: Reader): TextWrite | undefined {
  const action = writeKinds.find((kind) => reader.isNext(commandTags[kind]));
  return (
    action &&
    reader.message(commandTags[action], () => ({
      kind: 'text',
      action,
      key: reader.bytes(argumentTags.key),
      value: reader.bytes(argumentTags.value),
    }))
  );
}

const writeKinds = ['put', 'append', 'put-hash'] as const;

/**
 * @param isAbridged leaves out most of the keys and values of a transaction, for a caller that only checks it
 * @throws UnknownCommand; Error if the bytes are not a command
 */
export function decodeEntry(bytes: Uint8Array, isAbridged = false): Entry {
  const reader = new Reader(bytes, isAbridged);
  const batchSession = optionalSession(reader, commandTags.batchSession);
  if (reader.isRejected) throw new Error('the session of a batch is invalid');
  const issuer = reader.isNext(commandTags.issuer)
    ? reader.message(commandTags.issuer, readIssuer)
    : noIssuer;
  const session = optionalSession(reader, commandTags.session);
  const operation: Write['operation'] | undefined = reader.isNext(commandTags.transaction)
    ? { kind: 'transaction', transaction: reader.message(commandTags.transaction, readTransaction) }
    : readTextWrite(reader);
  const requestId = reader.isNext(commandTags.requestId)
    ? reader.text(commandTags.requestId) || undefined
    : undefined;
  const write =
    operation &&
    reader.complete<Write>({ kind: 'write', batchSession, issuer, session, operation, requestId, bytes });
  return write ?? decodeOther(bytes, batchSession);
}

function decodeOther(bytes: Uint8Array, batchSession: Session | undefined): Entry {
  const command = decodeCommand(bytes);
  // Generated code would also accept an issuer after other fields, where it does not count.
  const reader = new Reader(bytes);
  reader.skip(commandTags.batchSession);
  const { fence, user, owner } = IssuerMessage.decode(reader.bytes(commandTags.issuer));
  const issuer = { fence, user: toBinaryString(user), ...ownerField(owner) };
  if (command.kind !== 'write' && command.kind !== 'store-write') return { kind: 'other', command, issuer };
  const { session, requestId } = command;
  const operation = command.kind === 'write' ? textWriteOf(command.operation) : command.operation;
  return { kind: 'write', batchSession, issuer, session, operation, requestId, bytes };
}

export const textWriteOf = ({ kind, key, value }: WriteOperation): TextWrite => ({
  kind: 'text',
  action: kind,
  key: Buffer.from(key),
  value: Buffer.from(value),
});

/** Replaces bytes that are not valid UTF-8. */
export const textsOf = ({ action, key, value }: TextWrite): WriteOperation => ({
  kind: action,
  key: key.toString(),
  value: value.toString(),
});
