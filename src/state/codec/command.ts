import { Command as CommandMessage, type Command as Message } from '../../../gen/synod/kv/v1/command.js';
import type { Session as SessionMessage } from '../../../gen/synod/kv/v1/kv.js';
import type { Random } from '../../runtime/random.js';
import { importStepFromWire, importStepToWire, loginFromWire, loginToWire } from './administration-wire.js';
import { encodeWrite, encodeWriteCommand } from './encoded-write.js';
import { memberCommandFromWire, memberCommandToWire } from './member-wire.js';
import { clientId, type Command, type Session, type WriteOperation } from '../operation.js';
import { encodeKind, encodeStoreOperation, storeCommandFromWire } from './store-wire.js';
import { decodeTransaction } from './transaction-codec.js';

/** Encodes the known fields only. A later version could otherwise apply fields that this one ignores. */
function kindToWire(command: Exclude<Command, { readonly kind: 'write' | 'store-write' }>): Message['kind'] {
  switch (command.kind) {
    case 'get':
      return { $case: 'get', value: { key: command.key } };
    case 'open-session':
      return { $case: 'openSession', value: { idOffset: command.idOffset } };
    case 'close-session':
      return { $case: 'closeSession', value: { clientId: command.clientId } };
    case 'raise-version':
      return { $case: 'raiseVersion', value: { stateVersion: command.stateVersion } };
    case 'renew-leases':
      return { $case: 'renewLeases', value: { ids: [...command.ids] } };
    case 'expire-lease':
      return { $case: 'expireLease', value: { id: command.id, renewal: command.renewal } };
    case 'set-limits': {
      const { quotaBytes, historyBytes, requests, isDefault } = command;
      return { $case: 'setLimits', value: { quotaBytes, historyBytes, requests, isDefault } };
    }
    case 'set-alarm':
      return { $case: 'setAlarm', value: { member: command.member, isActive: command.isActive } };
    case 'log-in':
      return { $case: 'logIn', value: loginToWire(command) };
    case 'import':
      return { $case: 'importStep', value: importStepToWire(command) };
    case 'shard':
      return { $case: 'shard', value: command.command };
    default:
      return memberCommandToWire(command);
  }
}

/** Random offsets are below this bound. Ids stay safe integers, and those of two clusters hardly ever overlap. */
export const idOffsetLimit = 2 ** 48;

export const openSessionCommand = (random: Random): Command => ({
  kind: 'open-session',
  idOffset: 1 + random.below(idOffsetLimit - 1),
});

const named = <Write extends object>(write: Write, { requestId }: { readonly requestId?: string }): Write =>
  requestId === undefined ? write : { ...write, requestId };

export function encodeCommand(command: Command): Uint8Array {
  switch (command.kind) {
    case 'write':
      return encodeWriteCommand(named(encodeWrite(command.operation), command), command.session);
    case 'store-write':
      return encodeWriteCommand(named(encodeStoreOperation(command.operation), command), command.session);
    default:
      return encodeKind(kindToWire(command));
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

const sessionOf = (message: SessionMessage | undefined): Session => {
  if (message === undefined) throw new Error('the log holds a write without a session');
  return { ...message, clientId: clientId(message.clientId) };
};

/** @throws UnknownCommand; Error if the bytes are not a command */
export const decodeCommand = (bytes: Uint8Array): Command =>
  decodeTransaction(bytes) ?? decodeGenerically(bytes);

/** Decodes any command by generated code. */
export function decodeGenerically(bytes: Uint8Array): Command {
  const { session, kind, requestId } = CommandMessage.decode(bytes);
  const name = requestId === '' ? {} : { requestId };
  const write = (operation: WriteOperation): Command => ({
    kind: 'write',
    session: sessionOf(session),
    operation,
    ...name,
  });
  switch (kind?.$case) {
    case 'get':
      return { kind: 'get', key: kind.value.key };
    case 'put':
      return write({ kind: 'put', ...kind.value });
    case 'append':
      return write({ kind: 'append', ...kind.value });
    case 'putHash':
      return write({ kind: 'put-hash', ...kind.value });
    case 'openSession':
      return { kind: 'open-session', ...kind.value };
    case 'closeSession':
      return { kind: 'close-session', clientId: clientId(kind.value.clientId) };
    case 'raiseVersion':
      return { kind: 'raise-version', stateVersion: kind.value.stateVersion };
    case 'setLimits':
      return { kind: 'set-limits', ...kind.value };
    case 'setAlarm':
      return { kind: 'set-alarm', ...kind.value };
    case 'logIn':
      return loginFromWire(kind.value);
    case 'importStep':
      return importStepFromWire(kind.value);
    case 'shard':
      return { kind: 'shard', command: kind.value };
    default: {
      const command = storeCommandFromWire(kind, () => sessionOf(session)) ?? memberCommandFromWire(kind);
      if (command === undefined) throw new UnknownCommand();
      return command.kind === 'store-write' ? { ...command, ...name } : command;
    }
  }
}
