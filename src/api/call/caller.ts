import { callerNamed, type Caller } from '../../replicated-log/authors-wire.js';
import { certificateAuthor } from '../../rpc/certificate-name.js';
import type { MethodContext } from './context.js';

export function hostOf(connection: object): string {
  if ('remoteAddress' in connection && typeof connection.remoteAddress === 'string')
    return connection.remoteAddress.replace(/^::ffff:/, '');
  // The system forgets the address of a client that has reset its connection, which must not pass for one of a Unix socket.
  const isTcp = 'localPort' in connection && typeof connection.localPort === 'number';
  return isTcp || ('destroyed' in connection && connection.destroyed === true) ? 'unknown' : 'local';
}

const rememberedCallers = 1024;
/** Connections share the object of their caller, so that a batch names it once. */
const callers = new Map<string, Caller>();
/** The caller of each connection's last write, and the user of that call. */
const lastCallers = new WeakMap<object, { readonly user: string; readonly caller: Caller }>();

export function sharedCaller(user: string, address: string): Caller {
  const named = callerNamed(user, address);
  const key = `${named.address} ${named.user}`;
  const caller = callers.get(key) ?? named;
  if (callers.size === rememberedCallers) callers.clear();
  callers.set(key, caller);
  return caller;
}

/**
 * The author of the changes of a call whose permissions are checked; undefined for a call of a replica. It depends only on the verified
 * user and on the connection, so no header can change it.
 */
export function callerOf(
  call: Pick<MethodContext, 'user' | 'connection' | 'isPassedOn' | 'caller'>,
): Caller | undefined {
  const { user, connection } = call;
  if (call.isPassedOn === true) return call.caller;
  if (user === undefined) return undefined;
  const last = lastCallers.get(connection);
  if (last?.user === user) return last.caller;
  const caller = sharedCaller(user || (certificateAuthor(connection) ?? ''), hostOf(connection));
  lastCallers.set(connection, { user, caller });
  return caller;
}
