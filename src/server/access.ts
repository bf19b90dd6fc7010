import { AccessControl } from '../api/access/access-control.js';
import { openAccessFile } from '../api/access/access-file.js';
import { StoredUsers } from '../api/access/stored-users.js';
import { SimpleTokens, type Tokens } from '../api/access/tokens.js';
import { realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import type { ServiceBackend } from '../replica/service-backend.js';
import { errorMessage } from '../runtime/errors.js';
import { BcryptPasswords } from './bcrypt.js';
import type { NodeConfig } from './config.js';
import { bcryptCosts, defaultTokenTtlMs } from './defaults.js';
import { checkPositive, OptionsError } from './members.js';

export type AccessFor = (replica: ServiceBackend) => AccessControl;

/** Returns undefined for simple tokens. @throws OptionsError */
async function jwtOf(setting: string): Promise<Tokens | undefined> {
  const [type, ...options] = setting.split(',');
  if (type === 'simple') return undefined;
  if (type !== 'jwt') throw new OptionsError(`the type of auth tokens is "${type}"; expected simple or jwt`);
  return (await import('./jwt.js')).openJwt(options).catch((error: unknown) => {
    throw new OptionsError(`cannot use JWT for auth tokens: ${errorMessage(error)}`);
  });
}

/** Reads the files that access control needs, before the replica exists. @throws AccessFileError, OptionsError */
export async function openAccess(config: NodeConfig): Promise<AccessFor> {
  const { access, logger, authToken = 'simple', bcryptCost = bcryptCosts.usual } = config;
  const ttlMs = checkPositive('authTokenTtlMs', config.authTokenTtlMs ?? defaultTokenTtlMs);
  const { lowest, highest } = bcryptCosts;
  if (!Number.isInteger(bcryptCost) || bcryptCost < lowest || bcryptCost > highest)
    throw new OptionsError(`the cost of bcrypt must be from ${lowest} to ${highest}, not ${bcryptCost}`);
  const file = access === undefined ? undefined : await openAccessFile(access, logger);
  const jwt = await jwtOf(authToken);
  return (replica) => {
    const tokens =
      replica.loggedIn && (jwt ?? new SimpleTokens(replica.loggedIn, ttlMs, realClock, realRandom));
    return new AccessControl(
      file,
      tokens && new StoredUsers(replica, tokens, new BcryptPasswords(bcryptCost)),
      config.etcdTrust?.namesUsers,
    );
  };
}
