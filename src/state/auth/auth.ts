import type { KeyRange } from '../mvcc/key-range.js';
import { KeySet } from './key-set.js';

// Names, hashes and keys are bytes, as strings with one code unit for each byte.

/** The name of the built-in role, and of the user that must have it while authentication is enabled. */
export const root = 'root';

/** Numbered as in etcd. */
export const permissionTypes = { read: 0, write: 1, both: 2 } as const;

export interface Permission extends KeyRange {
  readonly type: number;
}

export interface StoredUser {
  /** A bcrypt hash; undefined for a user that can only use a certificate. */
  readonly passwordHash: string | undefined;
  /** Sorted. */
  readonly roles: readonly string[];
  /** Tokens from before this revision are invalid. */
  readonly tokensFrom: number;
}

/** The users and roles of etcd's Auth API. Immutable. */
export interface Auth {
  readonly isEnabled: boolean;
  /** Absent unless a replica has served with an access file. The file itself is no part of the state; see api/admin/protection.ts. */
  readonly isProtected?: true;
  /** Absent unless a replica without a file has required certificates from the clients on other machines. */
  readonly needsCertificates?: true;
  /** Counts the changes as etcd does. */
  readonly revision: number;
  readonly users: ReadonlyMap<string, StoredUser>;
  /** The permissions of each role, in the order of their first keys. */
  readonly roles: ReadonlyMap<string, readonly Permission[]>;
}

export const initialAuth: Auth = { isEnabled: false, revision: 1, users: new Map(), roles: new Map() };

export function withoutProtection({
  isProtected: _file,
  needsCertificates: _certificates,
  ...auth
}: Auth): Auth {
  return auth;
}

export const hasProtection = ({ isProtected, needsCertificates }: Auth): boolean =>
  isProtected ?? needsCertificates ?? false;

/** Returns `auth` with the marks of `source` added. */
export function withProtectionOf(source: Auth, auth: Auth): Auth {
  const { isProtected, needsCertificates } = source;
  if (!hasProtection(source)) return auth;
  return { ...auth, ...(isProtected && { isProtected }), ...(needsCertificates && { needsCertificates }) };
}

/** Whether the cluster serves only its users, whether they are stored or in an access file. */
export const needsCredentials = ({ isEnabled, isProtected }: Auth): boolean =>
  isEnabled || isProtected === true;

/** Part of the state version. All users and roles fit into one command, and copying them takes milliseconds. */
export const authLimitBytes = 4 * 1024 * 1024;
const itemBytes = 32;

const knownBytes = new WeakMap<Auth, number>();

export function authBytes(auth: Auth): number {
  const bytes = knownBytes.get(auth) ?? countBytes(auth);
  knownBytes.set(auth, bytes);
  return bytes;
}

/** The work of a change in items of a slice. It copies all users or all roles, however short its command is. */
export const authChangeItems = (auth: Auth): number => Math.ceil(authBytes(auth) / (32 * itemBytes));

function countBytes({ users, roles }: Auth): number {
  let bytes = 0;
  for (const [name, user] of users) {
    bytes += itemBytes + name.length + (user.passwordHash?.length ?? 0);
    for (const role of user.roles) bytes += itemBytes + role.length;
  }
  for (const [name, permissions] of roles) {
    bytes += itemBytes + name.length;
    for (const { key, end = '' } of permissions) bytes += itemBytes + key.length + end.length;
  }
  return bytes;
}

/** What all roles of a user allow together. */
export interface Grants {
  readonly read: KeySet;
  readonly write: KeySet;
  readonly isAdmin: boolean;
}

export const rootPermission: Permission = { type: permissionTypes.both, key: '', end: '\0' };

const knownGrants = new WeakMap<Auth, Map<StoredUser | undefined, Grants>>();

/**
 * A user that does not exist may use no key. An import can bring permissions with an empty key. They grant nothing, as in etcd, which
 * sorts that key behind all others.
 */
export function grantsOf(auth: Auth, name: string): Grants {
  const user = auth.users.get(name);
  const known = knownGrants.get(auth) ?? new Map<StoredUser | undefined, Grants>();
  const found = known.get(user);
  if (found !== undefined) return found;
  const isAdmin = user?.roles.includes(root) ?? false;
  const permissions = isAdmin ? [rootPermission] : permissionsOf(auth, name).filter(({ key }) => key !== '');
  const grants = {
    read: keysFor(permissions, permissionTypes.read),
    write: keysFor(permissions, permissionTypes.write),
    isAdmin,
  };
  knownGrants.set(auth, known.set(user, grants));
  return grants;
}

/** The keys that a user may write by the rule before `ignoresEmptyPermissionKeys`, in which an empty key is the first of all. */
export function formerWriteGrant(auth: Auth, name: string): KeySet {
  const permissions = permissionsOf(auth, name);
  return permissions.some(({ key }) => key === '')
    ? keysFor(permissions, permissionTypes.write)
    : grantsOf(auth, name).write;
}

const permissionsOf = ({ users, roles }: Auth, name: string): Permission[] =>
  users.get(name)?.roles.flatMap((role) => roles.get(role) ?? []) ?? [];

const keysFor = (permissions: readonly Permission[], use: number): KeySet =>
  new KeySet(permissions.filter(({ type }) => type === use || type === permissionTypes.both));

/** The entries of users or roles in the order of their names. */
export const byName = <Value>(entries: ReadonlyMap<string, Value>): [string, Value][] =>
  [...entries].sort(([one], [other]) => (one < other ? -1 : 1));
