import { refusedStream, type MethodHandler, type ServerCall } from '../../grpc-server/call.js';
import type { ReceivedRequest } from '../../state/codec/wire.js';
import { CallError } from '../../rpc/call-error.js';
import { toCallStatus } from '../../rpc/status.js';
import type { Logger } from '../../runtime/logger.js';
import { openAccessFile, type AccessFile } from './access-file.js';
import { certificateName } from './certificate.js';
import type { Policy, User } from './policy.js';
import { permits, requirements, type KeysOfLease } from './requirements.js';

/** The parts of a call that identify its client. */
export type Credentials = Pick<ServerCall, 'metadata' | 'socket'>;

/** Decides who may do what. */
export class AccessControl {
  constructor(readonly file: AccessFile) {}

  /** Returns a handler that refuses clients without the rights for the method. */
  readonly guard = (path: string, handler: MethodHandler): MethodHandler => {
    const requirement = requirements.get(path);
    if (requirement === 'nothing' || requirement === 'permissions') return handler;
    const refusal = (caller: User | CallError): CallError | undefined => {
      if (caller instanceof CallError) return caller;
      const isAllowed = requirement === 'user' || (requirement === 'admin' && caller.isAdmin);
      return isAllowed ? undefined : permissionDenied(caller, `call ${path}`);
    };
    /** Ends the call and returns false if it is refused. */
    const admits = (call: ServerCall): boolean => {
      const error = refusal(identify(this.file.policy, call));
      if (error !== undefined) call.end(toCallStatus(error));
      return error === undefined;
    };
    return handler.request === 'single'
      ? {
          ...handler,
          handle: (message, call) => {
            if (admits(call)) handler.handle(message, call);
          },
        }
      : { ...handler, open: (call) => (admits(call) ? handler.open(call) : refusedStream) };
  };

  /** Returns the user with its present rights, or the error of a client that is none. */
  userOf(credentials: Credentials): User | CallError {
    return identify(this.file.policy, credentials);
  }

  /** Whether a token belongs to the user with this name. */
  readonly isToken = (name: string, token: string): boolean =>
    this.file.policy.userWithToken(token)?.name === name;

  /**
   * Returns the check for the requests of one call or stream. It throws a `CallError` unless the client may execute the request
   * now: the policy can change while a stream is open.
   */
  checkFor(credentials: Credentials, keysOf: KeysOfLease): (request: ReceivedRequest) => void {
    let policy: Policy | undefined;
    let caller: User | CallError | undefined;
    return (request) => {
      if (caller === undefined || policy !== this.file.policy) {
        ({ policy } = this.file);
        caller = identify(policy, credentials);
      }
      if (caller instanceof CallError) throw caller;
      if (!permits(caller, request, keysOf)) throw permissionDenied(caller, describe(request));
    };
  }
}

/** Returns the access control by the file at `path`; undefined without a path. @throws AccessFileError */
export const openAccessControl = async (
  path: string | undefined,
  logger: Logger,
): Promise<AccessControl | undefined> =>
  path === undefined ? undefined : new AccessControl(await openAccessFile(path, logger));

/** Returns the user, or the error of a client that is none. A token takes precedence over a certificate. */
function identify(policy: Policy, { metadata, socket }: Credentials): User | CallError {
  const authorization = metadata.get('authorization');
  const etcdToken = metadata.get('token');
  if (authorization !== undefined || etcdToken !== undefined) {
    const token = etcdToken ?? /^Bearer +(\S+)$/i.exec(authorization ?? '')?.[1];
    const user = token === undefined ? undefined : policy.userWithToken(token);
    return user ?? unauthenticated('the token is not valid');
  }
  const name = certificateName(socket);
  if (name === undefined) return unauthenticated('a token or a client certificate is required');
  return (
    policy.userNamed(name) ??
    unauthenticated(`there is no user ${JSON.stringify(name)}, which the client certificate names`)
  );
}

export const unauthenticated = (message: string): CallError =>
  new CallError({ code: 'UNAUTHENTICATED', reason: 'INVALID_CREDENTIALS', message });

export const permissionDenied = ({ name }: Pick<User, 'name'>, action: string): CallError =>
  new CallError({
    code: 'PERMISSION_DENIED',
    reason: 'ACCESS_DENIED',
    message: `user ${JSON.stringify(name)} may not ${action}`,
  });

/** What a request does, without its key and value. */
function describe(request: ReceivedRequest): string {
  switch (request.kind) {
    case 'write':
      return `${request.write.kind} this key`;
    case 'operation':
      return `${request.operation.kind} this key`;
    case 'read':
      return 'read these keys';
    case 'renew-lease':
      return 'use this lease';
    case 'run':
      return request.operation.kind === 'transaction' ? 'use these keys' : 'write';
    case 'open-session':
    case 'close-session':
      return 'write';
  }
}
