import { unlimited } from '../mvcc/key-range.js';
import { compareKeys } from '../mvcc/store.js';
import type { StoreRefusal } from '../mvcc/transaction.js';
import {
  authBytes,
  authLimitBytes,
  hasProtection,
  permissionTypes,
  root,
  withoutProtection,
  type Auth,
  type Permission,
  type StoredUser,
} from './auth.js';

/** The arguments of all actions. Each uses some of them. */
interface Arguments {
  readonly user: string;
  readonly role: string;
  readonly passwordHash: string | undefined;
  readonly permission: Permission | undefined;
}

export const noArguments: Arguments = { user: '', role: '', passwordHash: undefined, permission: undefined };

type Action = (auth: Auth, change: Arguments) => Auth | StoreRefusal;

function replaced<Value>(
  map: ReadonlyMap<string, Value>,
  name: string,
  value: Value | undefined,
): Map<string, Value> {
  const copy = new Map(map);
  if (value === undefined) copy.delete(name);
  else copy.set(name, value);
  return copy;
}

const withUser = (auth: Auth, name: string, user: StoredUser | undefined): Auth => ({
  ...auth,
  revision: auth.revision + 1,
  users: replaced(auth.users, name, user),
});

const withRole = (auth: Auth, name: string, permissions: readonly Permission[] | undefined): Auth => ({
  ...auth,
  revision: auth.revision + 1,
  roles: replaced(auth.roles, name, permissions),
});

const mapUsers = ({ users }: Auth, change: (user: StoredUser) => StoredUser): Auth['users'] =>
  new Map(Array.from(users, ([name, user]) => [name, change(user)]));

const withoutRole = (user: StoredUser, role: string): StoredUser => ({
  ...user,
  roles: user.roles.filter((other) => other !== role),
});

const isSameRange = (one: Permission, other: Permission | undefined): boolean =>
  one.key === other?.key && one.end === other.end;

const isValid = ({ type, key, end }: Permission): boolean =>
  type <= permissionTypes.both && key !== '' && (end === undefined || end === unlimited || key < end);

/** Each checks its conditions in the order of etcd, because clients depend on which error they get. */
const actions = {
  enable(auth) {
    if (auth.isEnabled) return auth;
    const user = auth.users.get(root);
    if (user === undefined) return 'root-missing';
    return user.roles.includes(root) ? { ...auth, isEnabled: true } : 'root-role-missing';
  },
  disable(auth) {
    if (!auth.isEnabled) return auth;
    const revision = auth.revision + 1;
    return {
      ...auth,
      isEnabled: false,
      revision,
      users: mapUsers(auth, (user) => ({ ...user, tokensFrom: revision })),
    };
  },
  protect: (auth) =>
    auth.isProtected === true ? auth : { ...auth, isProtected: true, revision: auth.revision + 1 },
  'require-certificates': (auth) =>
    auth.needsCertificates === true
      ? auth
      : { ...auth, needsCertificates: true, revision: auth.revision + 1 },
  unprotect: (auth) =>
    hasProtection(auth) ? { ...withoutProtection(auth), revision: auth.revision + 1 } : auth,
  'add-user'(auth, { user, passwordHash }) {
    if (user === '') return 'user-empty';
    if (auth.users.has(user)) return 'user-exists';
    return withUser(auth, user, { passwordHash, roles: [], tokensFrom: auth.revision + 1 });
  },
  'delete-user'(auth, { user }) {
    if (auth.isEnabled && user === root) return 'invalid-auth-change';
    return auth.users.has(user) ? withUser(auth, user, undefined) : 'user-not-found';
  },
  'change-password'(auth, change) {
    const user = auth.users.get(change.user);
    if (user === undefined) return 'user-not-found';
    const passwordHash = user.passwordHash === undefined ? undefined : change.passwordHash;
    return withUser(auth, change.user, { ...user, passwordHash, tokensFrom: auth.revision + 1 });
  },
  'grant-role'(auth, { user: name, role }) {
    const user = auth.users.get(name);
    if (user === undefined) return 'user-not-found';
    if (role !== root && !auth.roles.has(role)) return 'role-not-found';
    return user.roles.includes(role)
      ? auth
      : withUser(auth, name, { ...user, roles: [...user.roles, role].sort() });
  },
  'revoke-role'(auth, { user: name, role }) {
    if (auth.isEnabled && name === root && role === root) return 'invalid-auth-change';
    const user = auth.users.get(name);
    if (user === undefined) return 'user-not-found';
    return user.roles.includes(role) ? withUser(auth, name, withoutRole(user, role)) : 'role-not-granted';
  },
  'add-role'(auth, { role }) {
    if (role === '') return 'role-empty';
    return auth.roles.has(role) ? 'role-exists' : withRole(auth, role, []);
  },
  'delete-role'(auth, { role }) {
    if (auth.isEnabled && role === root) return 'invalid-auth-change';
    if (!auth.roles.has(role)) return 'role-not-found';
    return { ...withRole(auth, role, undefined), users: mapUsers(auth, (user) => withoutRole(user, role)) };
  },
  'grant-permission'(auth, { role, permission }) {
    if (permission === undefined) return 'permission-missing';
    if (!isValid(permission)) return 'invalid-auth-change';
    const granted = auth.roles
      .get(role)
      ?.map((other) => (isSameRange(other, permission) ? permission : other));
    if (granted === undefined) return 'role-not-found';
    if (!granted.includes(permission)) granted.push(permission);
    granted.sort((one, other) => compareKeys(one.key, other.key));
    return withRole(auth, role, granted);
  },
  'revoke-permission'(auth, { role, permission }) {
    const granted = auth.roles.get(role);
    if (granted === undefined) return 'role-not-found';
    const rest = granted.filter((other) => !isSameRange(other, permission));
    return rest.length < granted.length ? withRole(auth, role, rest) : 'permission-not-granted';
  },
} satisfies Record<string, Action>;

export interface AuthChange extends Arguments {
  readonly action: keyof typeof actions;
}

export const isAuthAction = (text: string): text is AuthChange['action'] => Object.hasOwn(actions, text);

/** These exist from state version 18 on. */
export const changesProtection = ({ action }: AuthChange): boolean =>
  action === 'protect' || action === 'require-certificates' || action === 'unprotect';

/** Returns the same object if the change has no effect. */
export function changeAuth(auth: Auth, change: AuthChange): Auth | StoreRefusal {
  const next = actions[change.action](auth, change);
  return typeof next !== 'string' && authBytes(next) > authLimitBytes ? 'auth-full' : next;
}

/** Whether a client could lose a permission by this change. */
export const canWithdraw = (auth: Auth, { action, role, permission }: AuthChange): boolean =>
  action === 'grant-permission'
    ? (auth.roles.get(role) ?? []).some((other) => isSameRange(other, permission))
    : !['add-user', 'add-role', 'grant-role'].includes(action);
