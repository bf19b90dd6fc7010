import { constants } from 'node:crypto';
import type { Server as NetServer } from 'node:net';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import type { Clock, Timer } from '../runtime/clock.js';
import { errorMessage } from '../runtime/errors.js';
import type { Logger } from '../runtime/logger.js';
import type { CredentialFiles } from './credential-files.js';
import type { Credentials } from './credentials.js';
import { HandshakeLog, type FailureKind } from './handshake-log.js';
import { peerRoleOf } from './peer-role.js';
import { certificateProblem, type AllowedNames, type Expectation } from './verification.js';

/** TLS of a listener. */
export interface ListenerTls {
  readonly files: CredentialFiles;
  /** `peers`: only replicas of this cluster. `clients`: any certificate of the CA, or no certificate if there is no CA. */
  readonly accepts: 'clients' | 'peers';
  /** If present, any certificate of the CA with these names is accepted, also as that of a peer. */
  readonly allowed?: AllowedNames | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Interval at which changes of the files are looked for. */
export const pollMs = 2000;
const handshakeTimeoutMs = 10_000;

const dayMs = 86_400_000;
/** The end of a certificate is announced daily from this time on. */
const expiryNoticeMs = 14 * dayMs;

/**
 * Creates a server of TLS for HTTP/2, which takes new certificates from changed files. Connections that are open keep theirs.
 * @param onConnection also called for clients whose certificate is refused, with the reason: the client shall receive it
 * @throws CredentialsError
 */
export async function createTlsListener(
  { files, accepts, allowed, clock, logger }: ListenerTls,
  onConnection: (socket: TLSSocket, refusal: string | undefined) => void,
): Promise<NetServer> {
  let credentials = await files.refresh();
  const requestCert = accepts === 'peers' || credentials.pem.ca !== undefined;
  const log = new HandshakeLog(clock, logger);
  const server = createServer({
    ...contextOptions(credentials),
    ALPNProtocols: accepts === 'clients' ? ['h2', 'http/1.1'] : ['h2'],
    noDelay: true,
    handshakeTimeout: handshakeTimeoutMs,
    requestCert,
    // `certificateProblem` decides.
    rejectUnauthorized: false,
  });
  if (requestCert) trustIntermediates(server);
  server.on('secureConnection', (socket) => {
    const expected: Expectation = allowed ? { kind: 'named', ...allowed } : expectation(accepts, credentials);
    const { authorities } = credentials;
    const problem = requestCert
      ? certificateProblem(socket, expected, { side: 'client', authorities })
      : undefined;
    if (problem !== undefined) log.failed('certificate', problem, remoteOf(socket));
    onConnection(socket, problem);
  });
  server.on('tlsClientError', (error, socket) => {
    const failure = explain(error);
    if (failure !== undefined) log.failed(...failure, remoteOf(socket));
  });
  const warnOfExpiry = expiryWarnings(clock, logger);
  warnOfExpiry(credentials);
  followFiles(server, files, clock, (changed) => {
    warnOfExpiry(changed);
    if (changed === credentials) return;
    credentials = changed;
    server.setSecureContext(contextOptions(changed));
    if (requestCert) trustIntermediates(server);
    logger.info('certificates-renewed', 'certificates reloaded; new connections will use them', {
      expires: changed.certificate?.validTo,
    });
  });
  return server;
}

/** Without tickets, each connection proves its certificate anew. Only the first handshake is verified, so there must be no second. */
const contextOptions = ({ pem }: Credentials) => ({
  ...pem,
  secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
});

/**
 * Makes each certificate of the CA file a trust anchor. A server of Node.js drops the option `allowPartialTrustChain`, and accepts
 * no ready context, so the option is set on the context that it has created. Where that fails, only roots are anchors.
 */
function trustIntermediates(server: Server): void {
  const context = propertyOf(propertyOf(server, '_sharedCreds'), 'context');
  const allow = propertyOf(context, 'setAllowPartialTrustChain');
  if (typeof allow === 'function') Reflect.apply(allow, context, []);
}

const propertyOf = (owner: unknown, name: string): unknown =>
  typeof owner === 'object' && owner !== null ? Reflect.get(owner, name) : undefined;

const expectation = (accepts: ListenerTls['accepts'], { certificate }: Credentials): Expectation =>
  accepts === 'clients'
    ? { kind: 'any-client' }
    : { kind: 'peer', role: certificate && peerRoleOf(certificate) };

const remoteOf = ({ remoteAddress, remotePort }: TLSSocket): string =>
  remoteAddress === undefined ? 'unknown' : `${remoteAddress} port ${remotePort}`;

/** Returns a function that logs once a day that a certificate expires soon. */
function expiryWarnings(clock: Clock, logger: Logger): (credentials: Credentials) => void {
  let nextAtMs = -Infinity;
  return ({ certificate }) => {
    if (certificate === undefined || clock.now() < nextAtMs) return;
    if (Date.parse(certificate.validTo) - Date.now() > expiryNoticeMs) return;
    nextAtMs = clock.now() + dayMs;
    logger.warn('certificate-expires', 'certificate expires soon; clients will reject it', {
      subject: certificate.subject,
      expires: certificate.validTo,
    });
  };
}

/** Calls `onRefresh` after each look at the files, until the server closes. */
function followFiles(
  server: Server,
  files: CredentialFiles,
  clock: Clock,
  onRefresh: (credentials: Credentials) => void,
): void {
  let isClosed = false;
  let timer: Timer | undefined;
  const schedule = () => {
    timer = clock.timer(pollMs, () => {
      void files.refresh().then((credentials) => {
        if (isClosed) return;
        onRefresh(credentials);
        schedule();
      });
    });
  };
  server.once('listening', schedule);
  server.once('close', () => {
    isClosed = true;
    timer?.cancel();
  });
}

/** The reason of a failed handshake; undefined for clients that disconnect, as probes of ports and of load balancers do. */
function explain(error: Error): readonly [FailureKind, string] | undefined {
  const code = 'code' in error ? String(error.code) : '';
  switch (code) {
    case 'ECONNRESET':
      return undefined;
    case 'ERR_SSL_WRONG_VERSION_NUMBER':
    case 'ERR_SSL_HTTP_REQUEST':
      return ['plain-text', 'the client does not use TLS'];
    case 'ERR_TLS_HANDSHAKE_TIMEOUT':
      return ['timeout', `no handshake within ${handshakeTimeoutMs} ms`];
    case 'ERR_SSL_TLSV1_ALERT_UNKNOWN_CA':
      return ['certificate', "the client does not trust the issuer of this replica's certificate"];
    default:
      return ['protocol', 'reason' in error ? String(error.reason) : errorMessage(error)];
  }
}
