import { InterceptingCall, type Client, type Interceptor } from '@grpc/grpc-js';
import type { Clusters } from '../../migration/copy.js';
import { Endpoints, withOwnSignal } from '../../migration/endpoints.js';
import type { EtcdServer, EtcdServers } from '../../migration/server.js';
import { realRandom } from '../../nodejs/random.js';
import { parseAddress } from '../../rpc/address.js';
import { openEtcdChannel } from '../../rpc/channel.js';
import { clientFiles, openClientChannel, type ClientCredentials } from '../../rpc/client-channel.js';
import { passwordLogin } from '../../rpc/login.js';
import { importKey } from '../../rpc/metadata.js';
import { errorMessage } from '../../runtime/errors.js';
import { BcryptPasswords } from '../../server/bcrypt.js';
import type { ConnectionTls } from '../../tls/connect.js';
import { clientCredentials, passwordFrom, tlsFiles, type CredentialFlags } from '../credentials.js';
import { wrongUsage } from '../errors.js';
import { parseUrl, type Url } from '../etcd/members.js';
import type { Terminal } from '../terminal.js';

export interface SynodFlags extends CredentialFlags {
  readonly endpoints: readonly string[];
  /** Milliseconds. */
  readonly timeout: number;
}

/** The flags for etcd, which begin with `--from` or `--to`. */
export interface EtcdFlags {
  readonly side: 'from' | 'to';
  /** Undefined if neither the flag nor the file of `--connections` has them. */
  readonly urls: string | undefined;
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly user?: string | undefined;
  readonly passwordFile?: string | undefined;
}

function urlOf(text: string, hasCa: boolean, flag: string): Url {
  try {
    const url = parseUrl(text.includes('://') ? text : `${hasCa ? 'https' : 'http'}://${text}`);
    if (url.hasTls && !hasCa) throw new RangeError(`https requires ${flag}-ca`);
    return url;
  } catch (error) {
    throw wrongUsage(`${flag} ${text}: ${errorMessage(error)}`);
  }
}

/** @throws CommandFailure */
export function urlsOf({ side, urls, ca }: EtcdFlags): Url[] {
  if (urls === undefined)
    throw wrongUsage(
      `required option '--${side} <urls>' not specified; give it, or the setting etcd in the file of --connections`,
    );
  return urls.split(',').map((text) => urlOf(text.trim(), Boolean(ca), `--${side}`));
}

interface EtcdChannel {
  readonly channel: Client;
  readonly tls: ConnectionTls | undefined;
}

/** As etcdctl does, a channel sends a password without TLS if its URL has none, but only if the operator has named such a URL. @throws CommandFailure */
async function etcdConnector(flags: EtcdFlags): Promise<(url: Url) => EtcdChannel> {
  const { side, ca, cert, key, user, passwordFile } = flags;
  const flag = `--${side}`;
  if (ca === undefined && (cert ?? key) !== undefined)
    throw wrongUsage(`${flag}-cert and ${flag}-key require ${flag}-ca`);
  const files = await tlsFiles({ ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) });
  const variable = `SYNOD_${side.toUpperCase()}_PASSWORD`;
  const password = user === undefined ? '' : passwordFrom(passwordFile, `${flag}-password-file`, variable);
  const allowsPlainLogin = urlsOf(flags).some(({ hasTls }) => !hasTls);
  return ({ address, hasTls }) => {
    const tls: ConnectionTls | undefined =
      hasTls && files ? { files: clientFiles(files), expects: 'host' } : undefined;
    const logsIn = user !== undefined && (tls !== undefined || allowsPlainLogin);
    const login = logsIn ? [passwordLogin(() => channel, user, password)] : [];
    const channel: Client = openEtcdChannel(parseAddress(address), login, tls);
    return { channel, tls };
  };
}

/** @throws CommandFailure */
export async function channelsToEtcd(flags: EtcdFlags): Promise<Client[]> {
  const connect = await etcdConnector(flags);
  return urlsOf(flags).map((url) => connect(url).channel);
}

function parsedUrl(text: string): Url | undefined {
  try {
    return parseUrl(text);
  } catch {
    return undefined;
  }
}

/** Opens one channel for each URL that is used. */
function etcdServers(
  named: readonly Url[],
  connect: (url: Url) => EtcdChannel,
  endpointsOf: (name: string, channels: readonly Client[]) => Endpoints,
): { etcd: Endpoints; servers: EtcdServers } {
  const opened = new Map<string, EtcdServer & EtcdChannel>();
  const serverOf = (url: Url): EtcdServer & EtcdChannel => {
    const id = `${url.hasTls} ${url.address}`;
    const known = opened.get(id);
    if (known !== undefined) return known;
    const { channel, tls } = connect(url);
    const calls = endpointsOf(`etcd at ${url.address}`, [channel]);
    const suitsFlags = named.some(({ hasTls }) => hasTls === url.hasTls);
    const server = { suitsFlags, url: url.text, address: parseAddress(url.address), tls, calls, channel };
    opened.set(id, server);
    return server;
  };
  const at = (text: string): EtcdServer | undefined => {
    const url = parsedUrl(text);
    return url && serverOf(url);
  };
  const servers = [...new Set(named.map(serverOf))];
  const channels = servers.map(({ channel }) => channel);
  return { etcd: endpointsOf('etcd', channels), servers: { named: servers, at } };
}

/** @param run the id of the import, which lets these channels read the closed store */
function channelsToSynod(flags: SynodFlags, credentials: ClientCredentials, run: string): Client[] {
  const withRun: Interceptor = (options, nextCall) =>
    new InterceptingCall(nextCall(options), {
      start: (metadata, listener, next) => {
        metadata.set(importKey, run);
        next(metadata, listener);
      },
    });
  return flags.endpoints.map((endpoint) => openClientChannel(parseAddress(endpoint), credentials, [withRun]));
}

/** Applies only to new hashes, and none is made here. */
const bcryptCost = 4;

export const matchesHash = (password: string, hash: string, signal: AbortSignal): Promise<boolean> =>
  new BcryptPasswords(bcryptCost).matches(password, hash, { connection: {}, signal });

export interface Connected extends Clusters {
  readonly servers: EtcdServers;
  readonly credentials: ClientCredentials;
  readonly alarmId: string;
  readonly onNote: (text: string) => void;
}

/** Connects to both clusters for one run. @throws CommandFailure */
export async function withClusters<Value>(
  flags: SynodFlags,
  etcdFlags: EtcdFlags,
  terminal: Terminal,
  use: (clusters: Connected) => Promise<Value>,
): Promise<Value> {
  const run = realRandom.hex(32);
  // etcd shows this id to every client, so it must reveal nothing of the run.
  const alarmId = String(BigInt(`0x1${realRandom.hex(14)}`));
  const credentials = await clientCredentials(flags);
  const connect = await etcdConnector(etcdFlags);
  const channels = new Set<Client>();
  try {
    return await withOwnSignal(terminal.interrupted, (signal) => {
      const endpointsOf = (name: string, own: readonly Client[]): Endpoints => {
        for (const channel of own) channels.add(channel);
        return new Endpoints(name, own, flags.timeout, signal);
      };
      const { etcd, servers } = etcdServers(urlsOf(etcdFlags), connect, endpointsOf);
      const synod = endpointsOf('Synod', channelsToSynod(flags, credentials, run));
      return use({ etcd, servers, synod, run, credentials, alarmId, onNote: (text) => terminal.note(text) });
    });
  } finally {
    for (const channel of channels) channel.close();
  }
}
