// A store gets its users only with the move, so it cannot be asked beforehand whether it will accept the login of the command.

import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { storedName } from '../../api/access/stored-users.js';
import { BcryptPasswords } from '../../server/bcrypt.js';
import { root, type Auth } from '../../state/auth/auth.js';

export interface Login {
  /** The store that gets the users. */
  readonly store: 'Synod' | 'etcd';
  readonly user: string | undefined;
  readonly password: string;
  /** The path of the client certificate, if every connection presents it. */
  readonly cert: string | undefined;
}

/** Applies only to new hashes, and none is made here. */
const bcryptCost = 4;

const isRoot = ({ users }: Auth, name: string): boolean =>
  users.get(storedName(name))?.roles.includes(root) === true;

async function userOfCertificate(path: string): Promise<string | undefined> {
  const { subject } = new X509Certificate(await readFile(path)).toLegacyObject();
  return [subject.CN].flat().at(-1);
}

/** Returns why the store would refuse the command once it has these users. */
export async function loginObstacle(
  { store, user, password, cert }: Login,
  auth: Auth,
  signal: AbortSignal,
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
  const hash = auth.users.get(storedName(user))?.passwordHash;
  if (hash === undefined)
    return `${flag}user ${user} has no password; give its certificate in ${flag}cert instead`;
  const isCorrect = await new BcryptPasswords(bcryptCost).matches(password, hash, { connection: {}, signal });
  return isCorrect
    ? undefined
    : `the password of ${flag}user ${user} is wrong; ${store} will have the one in ${source}`;
}
