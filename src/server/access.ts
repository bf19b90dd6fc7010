import { AccessControl } from '../api/access/access-control.js';
import { openAccessFile } from '../api/access/access-file.js';
import { StoredUsers } from '../api/access/stored-users.js';
import { acceptingLaterRevisions, SimpleTokens, type Tokens } from '../api/access/tokens.js';
import { authErrors } from '../api/etcd/errors.js';
import { realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import type { ServiceBackend, VotingBackend } from '../replica/service-backend.js';
import { isLoopback } from '../rpc/address.js';
import { errorMessage } from '../runtime/errors.js';
import type { ProtectionGaps } from '../state/protection.js';
import { BcryptPasswords } from './bcrypt.js';
import type { NodeConfig } from './config.js';
import { bcryptCosts, defaultTokenTtlMs } from '../bootstrap/defaults.js';
import { OptionsError } from '../bootstrap/members.js';

export type AccessFor = (replica: ServiceBackend) => AccessControl;

/** As in etcd, an empty type of tokens leaves only certificates to identify users. */
const noTokens: Tokens = {
  areBoundToRevision: false,
  issue: () => Promise.reject(authErrors.wrongPassword()),
  verifier: () => () => undefined,
};

type TokensFor = (replica: VotingBackend) => Tokens;

/** @throws OptionsError */
async function openTokens(setting: string, ttlMs: number): Promise<TokensFor> {
  if (setting === '') return () => noTokens;
  const [type, ...options] = setting.split(',');
  if (type === 'simple') return ({ loggedIn }) => new SimpleTokens(loggedIn, ttlMs, realClock, realRandom);
  if (type !== 'jwt') throw new OptionsError('the type of auth tokens must be simple or jwt');
  const jwt = await (await import('./jwt.js')).openJwt(options).catch((error: unknown) => {
    throw new OptionsError(`cannot use JWT for auth tokens: ${errorMessage(error)}`);
  });
  if (!jwt.areIssuedElsewhere) return () => jwt;
  return (replica) => acceptingLaterRevisions(jwt, () => replica.view().administration.auth.revision);
}

/** Whether clients on other machines connect with TLS. `synod etcd` leaves their certificates to its flags, as etcd does. */
const hasRemoteTlsClients = ({ tls, etcdTrust, listeners }: NodeConfig): boolean =>
  tls !== undefined &&
  etcdTrust === undefined &&
  listeners.clients !== undefined &&
  !isLoopback(listeners.clients);

/** Whether the replica keeps other machines out by their certificates. */
export const requiresCertificates = (config: NodeConfig): boolean =>
  hasRemoteTlsClients(config) && config.tls?.ca !== undefined;

export const protectionGapsOf = (config: NodeConfig): ProtectionGaps => ({
  lacksAccessFile: config.access === undefined,
  lacksClientCa: hasRemoteTlsClients(config) && config.tls?.ca === undefined && config.insecure !== true,
});

/** Reads the files that access control needs, before the replica exists. @throws AccessFileError, OptionsError */
export async function openAccess(config: NodeConfig): Promise<AccessFor> {
  const { access, logger, authToken = 'simple', bcryptCost = bcryptCosts.usual } = config;
  const ttlMs = config.authTokenTtlMs ?? defaultTokenTtlMs;
  const { lowest, highest } = bcryptCosts;
  if (!Number.isInteger(bcryptCost) || bcryptCost < lowest || bcryptCost > highest)
    throw new OptionsError(`the cost of bcrypt must be from ${lowest} to ${highest}, not ${bcryptCost}`);
  const file = access === undefined ? undefined : await openAccessFile(access, logger);
  const tokensFor = await openTokens(authToken, ttlMs);
  return (replica) => {
    const { voting } = replica;
    return new AccessControl(
      file,
      voting && new StoredUsers(voting, tokensFor(voting), new BcryptPasswords(bcryptCost)),
      config.etcdTrust?.namesUsers,
      replica,
      protectionGapsOf(config),
    );
  };
}
