import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { storedName } from '../../api/access/stored-users.js';
import { BcryptPasswords } from '../../server/bcrypt.js';
import { root, type Auth } from '../../state/auth/auth.js';
import { passwordFrom } from '../credentials.js';
import { urlsOf, type EtcdFlags } from './clusters.js';

/** Applies only to new hashes, and none is made here. */
const bcryptCost = 4;

const isRoot = ({ users }: Auth, name: string): boolean =>
  users.get(storedName(name))?.roles.includes(root) === true;

/** The user that etcd derives from the client certificate. */
async function certificateUser(flags: EtcdFlags): Promise<string | undefined> {
  if (flags.cert === undefined || !urlsOf(flags).every(({ hasTls }) => hasTls)) return undefined;
  const { subject } = new X509Certificate(await readFile(flags.cert)).toLegacyObject();
  return [subject.CN].flat().at(-1);
}

/** Returns why an etcd with these users would refuse the command. That etcd does not run before the freeze, so it cannot be asked. */
export async function loginObstacle(
  flags: EtcdFlags,
  auth: Auth,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (!auth.isEnabled) return undefined;
  const { user, passwordFile } = flags;
  if (user === undefined) {
    const name = await certificateUser(flags);
    if (name !== undefined && isRoot(auth, name)) return undefined;
    return "etcd will have Synod's authentication; give --to-user or --to-cert of a user with the role root";
  }
  if (!isRoot(auth, user))
    return `--to-user ${user} is no user with the role root among those that return to etcd`;
  const hash = auth.users.get(storedName(user))?.passwordHash;
  if (hash === undefined)
    return `--to-user ${user} has no password; give its certificate in --to-cert instead`;
  const password = passwordFrom(passwordFile, '--to-password-file', 'SYNOD_TO_PASSWORD');
  const isCorrect = await new BcryptPasswords(bcryptCost).matches(password, hash, { connection: {}, signal });
  return isCorrect
    ? undefined
    : `the password of --to-user ${user} is wrong; etcd will have the one in Synod`;
}
