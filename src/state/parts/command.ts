import { Command as CommandMessage } from '../../../gen/synod/kv/v1/command.js';
import type { Command } from '../operation.js';
import { ruleOf, commandFromWire } from './all.js';
import { encodeWrite, encodeWriteCommand } from '../codec/encoded-write.js';
import { encodeKind, encodeStoreOperation, storeOperationFromWire } from '../codec/store-wire.js';
import { sessionFromWire } from '../codec/wire.js';

const named = <Write extends object>(write: Write, { requestId }: { readonly requestId?: string }): Write =>
  requestId === undefined ? write : { ...write, requestId };

export function encodeCommand(command: Command): Uint8Array {
  switch (command.kind) {
    case 'write':
      return encodeWriteCommand(named(encodeWrite(command.operation), command), command.session);
    case 'store-write':
      return encodeWriteCommand(named(encodeStoreOperation(command.operation), command), command.session);
    default:
      return encodeKind(ruleOf(command.kind).toWire(command));
  }
}

/** A command of an unknown kind. Skipping the command would make the replicas diverge (R14). */
export class UnknownCommand extends Error {
  constructor() {
    super(
      'the log holds a command of a kind unknown to this version; run a version that every member supports',
    );
    this.name = 'UnknownCommand';
  }
}

const textKinds = { put: 'put', append: 'append', putHash: 'put-hash' } as const;

/** Decodes any command by generated code. @throws UnknownCommand; Error if the bytes are not a command */
export function decodeCommand(bytes: Uint8Array): Command {
  const { session, kind, requestId } = CommandMessage.decode(bytes);
  const command = commandFromWire(kind);
  if (command !== undefined) return command;
  const common = { session: sessionFromWire(session), ...(requestId !== '' && { requestId }) };
  if (kind?.$case === 'put' || kind?.$case === 'append' || kind?.$case === 'putHash')
    return { kind: 'write', ...common, operation: { kind: textKinds[kind.$case], ...kind.value } };
  const operation = storeOperationFromWire(kind);
  if (operation === undefined) throw new UnknownCommand();
  return { kind: 'store-write', ...common, operation };
}
