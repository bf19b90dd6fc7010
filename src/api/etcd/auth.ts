import { AccessServiceService as accessService } from '../../../gen/synod/admin/v1/admin.js';
import {
  AuthService as service,
  type AuthenticateRequest,
  type AuthUserAddRequest,
  type AuthUserChangePasswordRequest,
  type ResponseHeader,
} from '../../../gen/etcdserverpb/rpc.js';
import { permissionFromEtcd, permissionToEtcd } from '../../etcd-data/messages.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { callerNamed } from '../../replicated-log/authors-wire.js';
import { CallError } from '../../rpc/call-error.js';
import type { Login } from '../../state/administration.js';
import { authBytes, byName, root, rootPermission, type Auth } from '../../state/auth/auth.js';
import { noArguments, type AuthChange } from '../../state/auth/changes.js';
import type { AccessControl } from '../access/access-control.js';
import { shownName, storedName, type StoredUsers } from '../access/stored-users.js';
import { Unidentified } from '../access/unidentified.js';
import { barrier, frontendFor, rightsOf, type Call } from '../call/call.js';
import type { Traits } from '../call/context.js';
import { changeTask, unchanged, type TaskRunner } from '../call/task.js';
import { untimed } from '../call/untimed.js';
import { unary, type Method } from '../call/method.js';
import { note } from '../call/trail-events.js';
import { notOffered } from '../call/errors.js';
import { authErrors, refusalError } from './errors.js';
import { Headers } from './header.js';

/** bcrypt ignores the rest. */
const passwordLimitBytes = 72;
/** Any client can make this many bytes wait for bcrypt. */
const loginLimitBytes = 16 * 1024;

interface Headed {
  readonly header: ResponseHeader;
}

/** Brings changed users and new logins to the other groups. */
export interface UserCopies {
  publish(): Promise<void>;
  announce(login: Login): Promise<void>;
}

/** The service `etcdserverpb.Auth`, without its transport. */
export class AuthApi {
  readonly #headers: Headers;

  constructor(
    private readonly backend: Pick<ServiceBackend, 'identity' | 'view' | 'hasLeader' | 'frontend'>,
    private readonly access: AccessControl | undefined,
    private readonly tasks: TaskRunner,
    private readonly copies?: UserCopies,
  ) {
    this.#headers = new Headers(backend);
  }

  async status(call: Call): Promise<Headed & { enabled: boolean; authRevision: bigint }> {
    if (this.backend.hasLeader || this.access?.hasState === false) await barrier(call, this.backend);
    // As in etcd, the call needs no token, but rejects an invalid one.
    const user = this.access?.file === undefined ? this.access?.userOf(call) : undefined;
    if (user instanceof Unidentified && user.problem === 'invalid-token') throw user;
    return {
      header: this.#headers.current,
      enabled: this.access?.isOn === true,
      authRevision: BigInt(this.#auth.revision),
    };
  }

  async authenticate(request: AuthenticateRequest, call: Call): Promise<Headed & { token: string }> {
    const { name, password } = request;
    const policy = this.access?.file?.policy;
    // The password of a user in the access file is its token.
    const isOfFile = policy?.userNamed(name) !== undefined;
    if (isOfFile && policy.userWithToken(password)?.name !== name)
      throw failedLogin(call, name, authErrors.wrongPassword());
    return {
      token: isOfFile ? password : await this.#logIn(request, call),
      header: this.#headers.current,
    };
  }

  async #logIn({ name, password }: AuthenticateRequest, call: Call): Promise<string> {
    const user = storedName(name);
    await barrier(call, this.backend);
    if (this.access?.isOn !== true) throw authErrors.notEnabled();
    if (this.access.refusesAll) throw this.access.refusal();
    const { passwords, tokens } = this.#stored;
    const found = this.#auth.users.get(user);
    if (found !== undefined && found.passwordHash === undefined)
      throw failedLogin(call, name, authErrors.noPassword());
    const isCorrect = await untimed(call, () => passwords.matches(password, found?.passwordHash, call));
    if (!isCorrect) throw failedLogin(call, found && name, authErrors.wrongPassword());
    const { users, revision } = this.#auth;
    // The password may have changed while it was checked.
    if (users.get(user)?.tokensFrom !== found?.tokensFrom) return this.#logIn({ name, password }, call);
    return tokens.issue({ user, revision }, (login) =>
      Promise.all([frontendFor(call, this.backend).propose(login, call), this.copies?.announce(login)]),
    );
  }

  async addUser({ name, password, options }: AuthUserAddRequest, call: Call): Promise<Headed> {
    if (this.access?.file?.policy.userNamed(name) !== undefined) throw refusalError('user-exists');
    const passwordHash = options?.noPassword === true ? undefined : await this.#hash(password, call);
    return this.change('add-user', { user: name, passwordHash }, call);
  }

  async changePassword(
    { name, password, hashedPassword }: AuthUserChangePasswordRequest,
    call: Call,
  ): Promise<Headed> {
    const given = Buffer.from(hashedPassword, 'base64');
    if (given.toString('base64') !== hashedPassword) throw authErrors.noPassword();
    const passwordHash =
      password !== '' && hashedPassword === '' ? await this.#hash(password, call) : given.toString('latin1');
    return this.change('change-password', { user: name, passwordHash }, call);
  }

  /** A replica without an access file would serve no client afterwards, not even root. */
  async disable(call: Call): Promise<Headed> {
    if (this.access?.file === undefined && this.#auth.isProtected === true)
      throw new CallError({
        code: 'FAILED_PRECONDITION',
        reason: 'BAD_REQUEST',
        message:
          'an access file has protected this cluster, and this replica has none; to open the cluster to everyone, run `synod unprotect` first',
      });
    return this.change('disable', {}, call);
  }

  async unprotect(call: Call): Promise<Headed> {
    await barrier(call, this.backend);
    return this.change('unprotect', {}, call);
  }

  /** @param given has names as text */
  async change(action: AuthChange['action'], given: Partial<AuthChange>, call: Call): Promise<Headed> {
    const { user, role, ...rest } = { ...noArguments, ...given };
    const change = { ...rest, action, user: storedName(user), role: storedName(role) };
    const { revision } = await this.tasks.run(changeTask({ kind: 'change-auth', change }, unchanged), call);
    await this.copies?.publish();
    return { header: this.#headers.at(revision) };
  }

  /** @param isOwn whether a user of this name may read it without the role `root` */
  async read<Fields>(
    call: Call,
    select: (auth: Auth) => Fields,
    isOwn?: (auth: Auth, user: string) => boolean,
  ): Promise<Headed & Fields> {
    // The response can hold nearly all users or permissions.
    await frontendFor(call, this.backend).read(false, call, authBytes(this.#auth));
    const name = rightsOf(call)?.user().stored?.name;
    if (name === undefined || isOwn?.(this.#auth, name) !== true)
      rightsOf(call)?.checkMethod('Auth for other users', 'admin');
    return { header: this.#headers.current, ...select(this.#auth) };
  }

  #hash(password: string, call: Call): Promise<string> {
    if (Buffer.byteLength(password) > passwordLimitBytes) throw authErrors.longPassword();
    return untimed(call, () => this.#stored.passwords.hash(password, call));
  }

  get #auth(): Auth {
    return this.backend.view().administration.auth;
  }

  get #stored(): StoredUsers {
    if (this.access?.stored === undefined) throw notOffered('this replica has no passwords');
    return this.access.stored;
  }
}

const namesOf = (entries: ReadonlyMap<string, unknown>): string[] =>
  byName(entries).map(([name]) => shownName(name));

function entryOf<Value>(entries: ReadonlyMap<string, Value>, name: string, kind: 'user' | 'role'): Value {
  const value = entries.get(storedName(name));
  if (value === undefined) throw refusalError(`${kind}-not-found`);
  return value;
}

export function authMethods(api: AuthApi, traits: Omit<Traits, 'permission'>): Method[] {
  const admin: Traits = { ...traits, permission: 'admin', recheck: 'by-task' };
  const anyUser: Traits = { ...traits, permission: 'user' };
  const anyone: Traits = { ...traits, permission: 'none', receiveLimitBytes: loginLimitBytes };
  return [
    unary(service.authStatus, anyone, (_, call) => api.status(call)),
    unary(service.authenticate, anyone, (request, call) => api.authenticate(request, call)),
    unary(service.authEnable, admin, (_, call) => api.change('enable', {}, call)),
    unary(service.authDisable, admin, (_, call) => api.disable(call)),
    unary(accessService.unprotect, admin, (_, call) => api.unprotect(call)),
    unary(service.userAdd, admin, (request, call) => api.addUser(request, call)),
    unary(service.userChangePassword, admin, (request, call) => api.changePassword(request, call)),
    unary(service.userDelete, admin, ({ name }, call) => api.change('delete-user', { user: name }, call)),
    unary(service.userGrantRole, admin, (request, call) => api.change('grant-role', request, call)),
    unary(service.userRevokeRole, admin, ({ name, role }, call) =>
      api.change('revoke-role', { user: name, role }, call),
    ),
    unary(service.roleAdd, admin, ({ name }, call) => api.change('add-role', { role: name }, call)),
    unary(service.roleDelete, admin, (request, call) => api.change('delete-role', request, call)),
    unary(service.roleGrantPermission, admin, ({ name, perm }, call) =>
      api.change('grant-permission', { role: name, permission: perm && permissionFromEtcd(perm) }, call),
    ),
    unary(service.roleRevokePermission, admin, ({ role, ...range }, call) =>
      api.change(
        'revoke-permission',
        { role, permission: permissionFromEtcd({ ...range, permType: 0 }) },
        call,
      ),
    ),
    unary(service.userList, admin, (_, call) => api.read(call, ({ users }) => ({ users: namesOf(users) }))),
    unary(service.roleList, admin, (_, call) => api.read(call, ({ roles }) => ({ roles: namesOf(roles) }))),
    unary(service.userGet, anyUser, ({ name }, call) =>
      api.read(
        call,
        ({ users }) => ({ roles: entryOf(users, name, 'user').roles.map(shownName) }),
        (_, user) => user === storedName(name),
      ),
    ),
    unary(service.roleGet, anyUser, ({ role }, call) =>
      api.read(
        call,
        ({ roles }) => {
          const granted = entryOf(roles, role, 'role');
          return { perm: (role === root ? [rootPermission] : granted).map(permissionToEtcd) };
        },
        ({ users }, user) => users.get(user)?.roles.includes(storedName(role)) === true,
      ),
    ),
  ];
}

/** @param name undefined if no user has it, because it could then be a password that was typed in the wrong place */
function failedLogin(call: Call, name: string | undefined, error: CallError): CallError {
  note('failed-login', call, { name: name && callerNamed(name, '').user });
  return error;
}
