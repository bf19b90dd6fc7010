import { AccessFileError } from '../../api/access/access-file.js';
import { UnusableDirectory } from '../../nodejs/directory.js';
import { DirectoryInUse } from '../../nodejs/directory-lock.js';
import { DirectoryMismatch } from '../../replica/directory/identity.js';
import {
  ForeignCluster,
  RemovedFromCluster,
  UnknownIncarnation,
} from '../../replica/membership/admission.js';
import { EarlierRelease } from '../../replica/membership/closed-phase.js';
import { ListenError } from '../../rpc/server.js';
import { errorMessage } from '../../runtime/errors.js';
import { CredentialsError } from '../../tls/credentials.js';
import { JoinError } from '../../server/join.js';
import { OptionsError } from '../../bootstrap/members.js';
import { StorageDamage, StorageFailure } from '../../storage/errors.js';
import { CommandFailure, isNoSpace, toCommandFailure, type FailureKind } from '../errors.js';
import { oneLine } from '../../runtime/printable.js';

type ErrorClass = abstract new (...args: never[]) => Error;

/** Error kinds of startup and runtime errors; all other errors are internal. */
const kinds: readonly (readonly [ErrorClass, FailureKind])[] = [
  [OptionsError, 'usage'],
  [AccessFileError, 'usage'],
  [CredentialsError, 'usage'],
  [ListenError, 'cannot-listen'],
  [StorageDamage, 'storage-failed'],
  [StorageFailure, 'storage-failed'],
  [UnusableDirectory, 'directory-refused'],
  [DirectoryMismatch, 'directory-refused'],
  [DirectoryInUse, 'directory-refused'],
  [UnknownIncarnation, 'directory-refused'],
  [ForeignCluster, 'directory-refused'],
  // A supervisor that restarted the replica would complete the upgrade as soon as the others are down for a moment.
  [EarlierRelease, 'directory-refused'],
  [RemovedFromCluster, 'removed'],
  [JoinError, 'unreachable'],
];

/** Converts an error of a server that failed to start. */
export function startFailure(error: unknown): CommandFailure {
  const kind = kindOf(error);
  if (kind === undefined) return toCommandFailure(error);
  return new CommandFailure({
    kind,
    message: error instanceof ListenError ? listenText(error) : messageOf(error),
  });
}

/** Converts an error that stopped a running server. */
export const stopFailure = (error: unknown): CommandFailure =>
  isNoSpace(error)
    ? toCommandFailure(error)
    : new CommandFailure({ kind: kindOf(error) ?? 'internal', message: messageOf(error) });

const kindOf = (error: unknown): FailureKind | undefined =>
  kinds.find(([errorClass]) => error instanceof errorClass)?.[1];

const messageOf = (error: unknown): string => oneLine(errorMessage(error));

function listenText({ address, message }: ListenError): string {
  if (message.includes('EADDRINUSE')) return `cannot listen on ${address}: address already in use`;
  if (message.includes('EADDRNOTAVAIL')) return `cannot listen on ${address}: not an address of this machine`;
  if (message.includes('EACCES')) return `cannot listen on ${address}: permission denied`;
  return message.replaceAll(/\s+/g, ' ');
}
