import { CallError } from '../../rpc/call-error.js';
import type { Logger } from '../../runtime/logger.js';
import type { MethodContext } from '../method.js';
import { openAccessFile, type AccessFile } from './access-file.js';
import { certificateName } from './certificate.js';
import type { Policy, User } from './policy.js';
import { Rights } from './rights.js';
import { Unidentified, type CredentialsProblem } from './unidentified.js';

/** The parts of a call that identify its client. */
export type Credentials = Pick<MethodContext, 'metadata' | 'connection'>;

/** Decides who may do what. */
export class AccessControl {
  constructor(readonly file: Pick<AccessFile, 'policy' | 'watch' | 'close'>) {}

  /** Returns the user with its present rights, or the error of a client that is none. */
  userOf(credentials: Credentials): User | CallError {
    return identify(this.file.policy, credentials);
  }

  /** Whether a token belongs to the user with this name. */
  readonly isToken = (name: string, token: string): boolean =>
    this.file.policy.userWithToken(token)?.name === name;

  /** Returns the rights of the client of one call or stream. They follow the policy, which can change while a stream is open. */
  rightsOf(credentials: Credentials): Rights {
    let policy: Policy | undefined;
    let user: User | CallError | undefined;
    return new Rights(() => {
      if (user === undefined || policy !== this.file.policy) {
        ({ policy } = this.file);
        user = identify(policy, credentials);
      }
      if (user instanceof CallError) throw user;
      return user;
    });
  }
}

/** Returns the access control by the file at `path`; undefined without a path. @throws AccessFileError */
export const openAccessControl = async (
  path: string | undefined,
  logger: Logger,
): Promise<AccessControl | undefined> =>
  path === undefined ? undefined : new AccessControl(await openAccessFile(path, logger));

/** Returns the user, or the error of a client that is none. A token takes precedence over a certificate. */
function identify(policy: Policy, { metadata, connection }: Credentials): User | CallError {
  const authorization = metadata.get('authorization');
  const etcdToken = metadata.get('token');
  if (authorization !== undefined || etcdToken !== undefined) {
    const token = etcdToken ?? /^Bearer +(\S+)$/i.exec(authorization ?? '')?.[1];
    const user = token === undefined ? undefined : policy.userWithToken(token);
    return user ?? unauthenticated('invalid token');
  }
  const name = certificateName(connection);
  if (name === undefined) return unauthenticated('a token or a client certificate is required', 'missing');
  return (
    policy.userNamed(name) ??
    unauthenticated(`user ${JSON.stringify(name)} of the client certificate does not exist`, 'unknown-user')
  );
}

export const unauthenticated = (message: string, problem: CredentialsProblem = 'invalid-token'): CallError =>
  new Unidentified(problem, message);
