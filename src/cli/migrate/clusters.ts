import { InterceptingCall, type Client, type Interceptor } from '@grpc/grpc-js';
import type { Clusters } from '../../migration/copy.js';
import { Endpoints, withOwnSignal } from '../../migration/endpoints.js';
import { realRandom } from '../../nodejs/random.js';
import { parseAddress } from '../../rpc/address.js';
import { openEtcdChannel } from '../../rpc/channel.js';
import { clientFiles, openClientChannel, type ClientCredentials } from '../../rpc/client-channel.js';
import { passwordLogin } from '../../rpc/login.js';
import { importKey } from '../../rpc/metadata.js';
import { errorMessage } from '../../runtime/errors.js';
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

/** Like etcdctl, these channels send a password without TLS if the URL has none. @throws CommandFailure */
export async function channelsToEtcd(flags: EtcdFlags): Promise<Client[]> {
  const { side, ca, cert, key, user, passwordFile } = flags;
  const flag = `--${side}`;
  if (ca === undefined && (cert ?? key) !== undefined)
    throw wrongUsage(`${flag}-cert and ${flag}-key require ${flag}-ca`);
  const tls = await tlsFiles({ ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) });
  const variable = `SYNOD_${side.toUpperCase()}_PASSWORD`;
  const password = user === undefined ? '' : passwordFrom(passwordFile, `${flag}-password-file`, variable);
  return urlsOf(flags).map(({ address, hasTls }) => {
    const login = user === undefined ? [] : [passwordLogin(() => channel, user, password)];
    const files = hasTls && tls ? clientFiles(tls) : undefined;
    const channel: Client = openEtcdChannel(
      parseAddress(address),
      login,
      files && { files, expects: 'host' },
    );
    return channel;
  });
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

export interface Connected extends Clusters {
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
  const toEtcd = await channelsToEtcd(etcdFlags);
  const toSynod = channelsToSynod(flags, credentials, run);
  try {
    return await withOwnSignal(terminal.interrupted, (signal) => {
      const etcd = new Endpoints('etcd', toEtcd, flags.timeout, signal);
      const synod = new Endpoints('Synod', toSynod, flags.timeout, signal);
      return use({ etcd, synod, run, credentials, alarmId, onNote: (text) => terminal.note(text) });
    });
  } finally {
    for (const channel of [...toEtcd, ...toSynod]) channel.close();
  }
}
