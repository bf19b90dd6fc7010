import { memberCommandProblem } from '../replicated-log/membership-check.js';
import { Reader } from '../runtime/protobuf.js';
import { decodeGenerically, idOffsetLimit } from './codec/command.js';
import { commandTags, enterWrite, readSession, skipArguments } from './codec/encoded-write.js';
import { issuerOf, withoutIssuer } from './codec/issuer.js';
import { importStepProblem } from './import-steps.js';
import { requestLimitsProblem } from './limits.js';
import type { KeyValueStateOptions } from './machine-options.js';
import type { Session } from './operation.js';
import { shardCommandProblem } from './shards/command-check.js';
import { leaseProblem, storeOperationProblem } from './store-validate.js';
import { decodeTransaction } from './codec/transaction-codec.js';
import { operationProblem, requestIdProblem, sessionProblem } from './validate.js';
import { stateVersions } from './versions.js';

/** Returns the session of a valid write in the encoding of `encodeWriteCommand`, without decoding key and value. */
function sessionOfWrite(command: Uint8Array): Session | undefined {
  const reader = new Reader(command);
  const session = reader.message(commandTags.session, readSession);
  if (enterWrite(reader, commandTags) === undefined) return undefined;
  skipArguments(reader);
  return reader.complete(session);
}

/** What a command is checked against. */
export interface CommandLimits {
  readonly sequenceWindow: number;
  readonly maximumStateVersion: number;
}

/**
 * Describes why a replica must not put a command into its log; undefined if it may. Servers propose only commands without a
 * problem, and every command without one can be applied.
 */
export function commandProblem(issued: Uint8Array, limits: CommandLimits): string | undefined {
  // This throws if the issuer cannot be decoded.
  issuerOf(issued);
  const bytes = withoutIssuer(issued);
  const session = sessionOfWrite(bytes);
  if (session !== undefined) return sessionProblem(session, limits.sequenceWindow);
  const command = decodeTransaction(bytes, true) ?? decodeGenerically(bytes);
  switch (command.kind) {
    case 'get':
      return operationProblem(command);
    case 'write':
      return (
        operationProblem(command.operation) ??
        sessionProblem(command.session, limits.sequenceWindow) ??
        requestIdProblem(command.requestId)
      );
    case 'open-session':
      return command.idOffset < idOffsetLimit
        ? undefined
        : `the offset ${command.idOffset} of session ids is too high`;
    case 'import':
      return importStepProblem(command);
    case 'shard':
      return shardCommandProblem(command.command);
    case 'log-in':
    case 'close-session':
    case 'set-alarm':
      return undefined;
    case 'set-limits':
      return command.historyBytes > 0
        ? requestLimitsProblem(command.requests)
        : 'the limit of the history is 0';
    case 'raise-version':
      return command.stateVersion <= limits.maximumStateVersion
        ? undefined
        : `this software does not apply state version ${command.stateVersion}`;
    case 'store-write':
      return (
        storeOperationProblem(command.operation) ??
        sessionProblem(command.session, limits.sequenceWindow) ??
        requestIdProblem(command.requestId)
      );
    case 'renew-leases':
      return command.ids.map(leaseProblem).find((problem) => problem !== undefined);
    case 'expire-lease':
      return leaseProblem(command.id);
    case 'register':
    case 'announce':
    case 'set-member-policy':
    case 'change-members':
    case 'settle-members':
      return memberCommandProblem(command);
  }
}

/** @throws Error if the command has a problem */
export function checkCommand(command: Uint8Array, options: KeyValueStateOptions): void {
  const { sessionParameters, maximumStateVersion = stateVersions.maximum } = options;
  const { sequenceWindow } = sessionParameters;
  const problem = commandProblem(command, { sequenceWindow, maximumStateVersion });
  if (problem !== undefined) throw new Error(`a command cannot be applied: ${problem}`);
}
