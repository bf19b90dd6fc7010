import { join } from 'node:path';
import type { ClientCredentials } from '../../rpc/client-channel.js';
import type { ServerTls } from '../../server/tls.js';

/** A local cluster with TLS. */
export interface DevTls {
  /** Flags of `viewd`. */
  readonly viewServiceFlags: readonly string[];
  /** Flags of `serve`. */
  readonly serveFlags: readonly string[];
  readonly page: ServerTls;
  /** Those of a client. */
  readonly credentials: ClientCredentials;
  /** The shell command that makes them the defaults of client commands. */
  readonly clientSetup: string;
}

/** Issues new certificates for loopback, so that they never expire while a cluster is in use. @throws CommandFailure */
export async function issueDevCertificates(directory: string): Promise<DevTls> {
  // Imported on demand, because few clusters need it.
  const { issueCertificates } = await import('../certs/authority.js');
  await issueCertificates(directory, { names: ['peer', 'server', 'client'], days: 365 });
  const file = (name: string) => join(directory, name);
  const ca = file('ca.crt');
  const tls = { ca, cert: file('client.crt'), key: file('client.key') };
  const forClients = ['--tls-cert', file('server.crt'), '--tls-key', file('server.key'), '--tls-ca', ca];
  const forPeers = [
    '--peer-tls-cert',
    file('peer.crt'),
    '--peer-tls-key',
    file('peer.key'),
    '--peer-tls-ca',
    ca,
  ];
  return {
    viewServiceFlags: forClients,
    serveFlags: [...forClients, ...forPeers],
    page: { cert: file('server.crt'), key: file('server.key'), ca },
    credentials: { tls },
    clientSetup: `export SYNOD_CA=${quoted(tls.ca)} SYNOD_CERT=${quoted(tls.cert)} SYNOD_KEY=${quoted(tls.key)}`,
  };
}

/** For a shell. */
const quoted = (path: string): string =>
  /^[\w./-]+$/.test(path) ? path : `'${path.replaceAll("'", `'\\''`)}'`;
