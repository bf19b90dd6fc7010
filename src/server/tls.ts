import type { MethodHandler } from '../grpc-server/call.js';
import { realClock } from '../nodejs/clock.js';
import { CallError } from '../rpc/call-error.js';
import { hasPeerRole } from '../rpc/certificate-name.js';
import { toCallStatus } from '../rpc/status.js';
import { errorMessage } from '../runtime/errors.js';
import type { Logger } from '../runtime/logger.js';
import type { ConnectionTls } from '../tls/connect.js';
import { CredentialFiles } from '../tls/credential-files.js';
import { CredentialsError, NotYetValid, type CredentialPaths } from '../tls/credentials.js';
import { HandshakeLog } from '../tls/handshake-log.js';
import type { ListenerTls } from '../tls/listener.js';
import { peerRole, peerRoleOf } from '../tls/peer-role.js';
import type { AllowedNames } from '../tls/verification.js';
import type { Given } from '../bootstrap/members.js';
import type { TlsForScheme } from './peer-channel.js';

/** PEM files of a server. Changed files apply to new connections within seconds. */
export interface ServerTls {
  /** The certificate that proves the host names of the server to clients, and its key. */
  readonly cert: string;
  readonly key: string;
  /** Clients must present a certificate of this authority. Default: they need none. */
  readonly ca?: string;
}

/** PEM files for the connections among replicas. The certificate must have the role of a replica; see `peerRole`. */
export type PeerTls = Required<ServerTls>;

const credentialFiles = ({ cert, key, ca }: ServerTls, logger: Logger): CredentialFiles => {
  const paths: CredentialPaths = { identity: { cert, key }, ...(ca !== undefined && { ca }) };
  return new CredentialFiles(paths, (problem) =>
    logger.warn(
      'certificates-unusable',
      'cannot load the new certificates; the previous ones remain in use',
      { error: problem },
    ),
  );
};

/**
 * Restricts the pings of servers: with a client certificate alone, anyone could join the views of the cluster.
 * @param handler of the method `Ping` of a view service that requires certificates
 */
export const fromReplicasOnly = (handler: MethodHandler): MethodHandler => {
  if (handler.request === 'stream') throw new Error('expected a unary method');
  return {
    request: 'single',
    handle: (message, call) => {
      if (hasPeerRole(call.socket)) handler.handle(message, call);
      else call.end(toCallStatus(notAReplica));
    },
  };
};

const notAReplica = new CallError({
  code: 'PERMISSION_DENIED',
  reason: 'ACCESS_DENIED',
  message: 'only a server with a peer certificate can join a view',
});

export const clientListenerTls = (tls: ServerTls, logger: Logger): ListenerTls => ({
  files: credentialFiles(tls, logger),
  accepts: 'clients',
  clock: realClock,
  logger,
});

export interface TlsOptions {
  /** Default: connections of clients are not encrypted. */
  readonly tls?: ServerTls;
  /** For connections among replicas, and to a view service; on all replicas or on none. Default: neither encrypted nor authenticated. */
  readonly peerTls?: PeerTls;
}

/** The TLS of a replica. Undefined where connections are not encrypted. */
export interface ReplicaTls {
  readonly clients: ListenerTls | undefined;
  readonly peers: ListenerTls | undefined;
  /** To other replicas, which must have the same role. */
  readonly toPeers: ConnectionTls | undefined;
  /** As `toPeers`, but also to a replica whose URL has another scheme. */
  readonly toPeerWith: TlsForScheme;
  /** To a view service, which must prove its host name. */
  readonly toViewService: ConnectionTls | undefined;
}

/** etcd's rule in place of the peer role: a peer has any certificate of the CA, and proves the host name that was dialled. */
export interface EtcdTrust {
  readonly clients: AllowedNames;
  readonly peers: AllowedNames;
  /** Whether the certificate of a client identifies a user. */
  readonly namesUsers: boolean;
  /** For a member whose own peer listeners have no TLS: the files with which it dials URLs with https. */
  readonly dialsWith?: PeerTls | undefined;
}

/** @throws CredentialsError if a certificate for peers is unusable, or not for a replica */
export async function openTls(
  { tls, peerTls }: Given<TlsOptions>,
  logger: Logger,
  trust?: EtcdTrust,
): Promise<ReplicaTls> {
  const clients = tls && { ...clientListenerTls(tls, logger), allowed: trust?.clients };
  const log = new HandshakeLog(realClock, logger);
  const onRefused = (reason: string, host: string): void => log.failed('certificate', reason, host);
  if (peerTls === undefined) {
    // These files are read only when a peer needs them.
    const toHttps: ConnectionTls | undefined = trust?.dialsWith && {
      files: credentialFiles(trust.dialsWith, logger),
      expects: 'host',
      onRefused,
    };
    const toPeerWith: TlsForScheme = (scheme) => (scheme === 'https' ? toHttps : undefined);
    return { clients, peers: undefined, toPeers: undefined, toPeerWith, toViewService: undefined };
  }
  const files = credentialFiles(peerTls, logger);
  const { certificate } = await files.refresh();
  if (certificate === undefined || (trust === undefined && peerRoleOf(certificate) === undefined)) {
    throw new CredentialsError(
      `${peerTls.cert}: is not a peer certificate; expected a URI like ${peerRole('CLUSTER')} among its subject alternative names`,
    );
  }
  const toPeers: ConnectionTls = { files, expects: trust ? 'host' : 'peer', onRefused };
  return {
    clients,
    peers: { files, accepts: 'peers', allowed: trust?.peers, clock: realClock, logger },
    toPeers,
    toPeerWith: (scheme) => (scheme === 'http' && trust !== undefined ? undefined : toPeers),
    toViewService: { files, expects: 'host', onRefused },
  };
}

const validityPollMs = 1000;

/**
 * Waits while a certificate is not valid yet, as when the clock of its issuer is ahead. A service manager would not restart a server
 * that exits for its configuration. Other problems are left to the start.
 */
export async function waitForCertificates(
  { tls, peerTls }: Given<TlsOptions>,
  logger: Logger,
): Promise<void> {
  const files = [tls, peerTls].flatMap((paths) => (paths ? credentialFiles(paths, logger) : []));
  let reported: string | undefined;
  for (;;) {
    try {
      for (const each of files) await each.refresh();
      return;
    } catch (error) {
      // Once the wait has begun, it also outlasts files that are replaced one after the other.
      if (reported === undefined && !(error instanceof NotYetValid)) return;
      const problem = errorMessage(error);
      if (problem !== reported)
        logger.warn('certificate-not-yet-valid', 'waiting for a valid certificate before starting', {
          error: problem,
        });
      reported = problem;
    }
    await realClock.sleep(validityPollMs);
  }
}
