// A store gets its users only with the move, so it cannot be asked beforehand whether it will accept the login of the command.

import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { toBinaryString } from '../runtime/bytes.js';
import { root, type Auth, type StoredUser } from '../state/auth/auth.js';

export interface Login {
  /** The store that gets the users. */
  readonly store: 'Synod' | 'etcd';
  readonly user: string | undefined;
  /** Whether the password of `user` has this hash. */
  readonly hasPassword: (hash: string) => Promise<boolean>;
  /** The path of the client certificate, if every connection presents it. */
  readonly cert: string | undefined;
}

const userOf = ({ users }: Auth, name: string): StoredUser | undefined =>
  users.get(toBinaryString(Buffer.from(name)));

const isRoot = (auth: Auth, name: string): boolean => userOf(auth, name)?.roles.includes(root) === true;

async function userOfCertificate(path: string): Promise<string | undefined> {
  const { subject } = new X509Certificate(await readFile(path)).toLegacyObject();
  return [subject.CN].flat().at(-1);
}

/** Returns why the store would refuse the command once it has these users. */
export async function loginObstacle(
  { store, user, hasPassword, cert }: Login,
  auth: Auth,
): Promise<string | undefined> {
  if (!auth.isEnabled) return undefined;
  const flag = store === 'etcd' ? '--to-' : '--';
  const source = store === 'etcd' ? 'Synod' : 'etcd';
  if (user === undefined) {
    const name = cert === undefined ? undefined : await userOfCertificate(cert);
    if (name !== undefined && isRoot(auth, name)) return undefined;
    return `${store} will have ${source}'s authentication; give ${flag}user or ${flag}cert of a user with the role root`;
  }
  if (!isRoot(auth, user))
    return `${flag}user ${user} is no user with the role root among those that ${store} will get`;
  const hash = userOf(auth, user)?.passwordHash;
  if (hash === undefined)
    return `${flag}user ${user} has no password; give its certificate in ${flag}cert instead`;
  const isCorrect = await hasPassword(hash);
  return isCorrect
    ? undefined
    : `the password of ${flag}user ${user} is wrong; ${store} will have the one in ${source}`;
}
