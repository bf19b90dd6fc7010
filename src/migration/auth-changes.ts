import { isDeepStrictEqual } from 'node:util';
import { fromBinaryString } from '../runtime/bytes.js';
import type { Auth, StoredUser } from '../state/auth/auth.js';

/** Further changes are only counted. */
const namedLimit = 10;

const quoted = (name: string): string => JSON.stringify(fromBinaryString(name).toString());

function* changesOf<Value>(
  kind: string,
  before: ReadonlyMap<string, Value>,
  after: ReadonlyMap<string, Value>,
  describe: (old: Value | undefined, value: Value) => string | undefined,
): Generator<string> {
  for (const name of before.keys()) if (!after.has(name)) yield `${kind} ${quoted(name)} was deleted`;
  for (const [name, value] of after) {
    const change = describe(before.get(name), value);
    if (change !== undefined) yield `${kind} ${quoted(name)} ${change}`;
  }
}

function userChange(
  old: StoredUser | undefined,
  { roles, passwordHash }: StoredUser,
  comparesHashes: boolean,
): string | undefined {
  const held = roles.length === 0 ? 'no role' : `the roles ${roles.map(quoted).join(' ')}`;
  if (old === undefined) return `was added with ${held}`;
  const changes: string[] = [];
  if (!isDeepStrictEqual(old.roles, roles)) changes.push(`now has ${held}`);
  if (comparesHashes && old.passwordHash !== passwordHash) changes.push('has another password');
  return changes.length === 0 ? undefined : changes.join(' and ');
}

/** Describes how the users and roles differ; undefined if they are equal. */
export function authChanges(before: Auth, after: Auth): string | undefined {
  // Each member of etcd 3.4 has its own hash of a password, and the snapshots can come from two members.
  const comparesHashes = before.revision !== after.revision;
  const changes = [
    ...(before.isEnabled === after.isEnabled
      ? []
      : [`authentication was ${after.isEnabled ? 'enabled' : 'disabled'}`]),
    ...changesOf('user', before.users, after.users, (old, user) => userChange(old, user, comparesHashes)),
    ...changesOf('role', before.roles, after.roles, (old, permissions) => {
      if (old === undefined) return 'was added';
      return isDeepStrictEqual(old, permissions) ? undefined : 'has other permissions';
    }),
  ];
  const further = changes.splice(namedLimit).length;
  if (further > 0) changes.push(`and ${further} more changes`);
  return changes.length === 0 ? undefined : changes.join(', ');
}
