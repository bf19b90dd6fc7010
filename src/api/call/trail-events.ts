/** Records the calls that change nothing, and that only this member sees. */

import { CallError } from '../../rpc/call-error.js';
import { shortened } from '../../runtime/printable.js';
import { StoreRefused } from '../../state/reads/read-view.js';
import type { TrailEvent } from '../../trail/trail.js';
import type { Call } from './call.js';
import { callerOf } from './caller.js';

type NotedCall = Pick<Call, 'access' | 'connection' | 'metadata'> &
  Partial<Pick<Call, 'user' | 'isPassedOn' | 'caller'>> & { readonly method: { readonly path: string } };

const reasonLimitCharacters = 256;

/** An error passes several stages. */
const noted = new WeakSet<object>();

export function note(
  type: TrailEvent,
  call: NotedCall,
  fields: Readonly<Record<string, unknown>> = {},
): void {
  const trail = call.access?.stored?.replica.trail;
  if (trail === undefined) return;
  // A call can be rejected before its user is set.
  const found = call.access?.userOf(call);
  const user = found === undefined || found instanceof CallError ? (call.user ?? '') : found.name;
  trail.note(type, callerOf({ ...call, user }), { method: call.method.path, ...fields });
}

function isRefusal(error: unknown): error is Error {
  if (error instanceof StoreRefused) return error.refusal === 'permission-denied';
  return (
    error instanceof CallError && (error.reason === 'ACCESS_DENIED' || error.reason === 'INVALID_CREDENTIALS')
  );
}

/** Ignores errors that are no refusal by access control. Their messages have no key and no token. */
export function noteRefusal(call: NotedCall, error: unknown): void {
  if (call.access?.stored?.replica.trail === undefined || !isRefusal(error) || noted.has(error)) return;
  noted.add(error);
  note('refusal', call, { reason: shortened(error.message, reasonLimitCharacters) });
}
