import { invalidArgument } from '../../replica/requests/call-errors.js';
import { requestIdKey } from '../../rpc/metadata.js';
import type { Session } from '../../state/operation.js';
import { idIn } from '../../state/sessions/request-name.js';
import type { Call } from './call.js';

/** The request id of a write that has left the group of its session (S12). */
export const requestIdOfSession = (group: number, { clientId, sequence }: Session): string =>
  `session ${group} ${clientId} ${sequence}`;

/** These ids can be guessed, and a user that took one would make the write of another user fail. @throws CallError */
export function checkUnreservedId({ requestId, metadata }: Call): void {
  if (requestId !== undefined && /^session \d+ \d+ \d+$/.test(idIn(metadata.get(requestIdKey) ?? '')))
    throw invalidArgument('BAD_REQUEST', `the request id "${requestId}" is reserved for a session`);
}
