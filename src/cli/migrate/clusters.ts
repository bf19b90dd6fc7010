import { InterceptingCall, type Client, type Interceptor } from '@grpc/grpc-js';
import { parseAddress } from '../../rpc/address.js';
import { openQuietChannel } from '../../rpc/channel.js';
import {
  clientFiles,
  openClientChannel,
  type ClientCredentials,
  type ClientTls,
} from '../../rpc/client-channel.js';
import { passwordLogin } from '../../rpc/login.js';
import { importKey } from '../../rpc/metadata.js';
import { errorMessage } from '../../runtime/errors.js';
import { passwordFrom, tlsFiles, type CredentialFlags } from '../credentials.js';
import { wrongUsage } from '../errors.js';
import { parseUrl, type Url } from '../etcd/members.js';

export interface ClusterFlags extends CredentialFlags {
  readonly endpoints: readonly string[];
  readonly from: string;
  readonly fromCa?: string;
  readonly fromCert?: string;
  readonly fromKey?: string;
  readonly fromUser?: string;
  readonly fromPasswordFile?: string;
}

function urlOf(text: string, tls: ClientTls | undefined): Url {
  try {
    const url = parseUrl(text.includes('://') ? text : `${tls ? 'https' : 'http'}://${text}`);
    if (url.hasTls && tls === undefined) throw new RangeError('https requires --from-ca');
    return url;
  } catch (error) {
    throw wrongUsage(`--from ${text}: ${errorMessage(error)}`);
  }
}

/** Like etcdctl, these channels send a password without TLS if the URL has none. @throws CommandFailure */
export async function channelsToEtcd(flags: ClusterFlags): Promise<Client[]> {
  const { from, fromCa: ca, fromCert: cert, fromKey: key, fromUser: user } = flags;
  if (ca === undefined && (cert ?? key) !== undefined)
    throw wrongUsage('--from-cert and --from-key require --from-ca');
  const tls = await tlsFiles({ ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) });
  const password =
    user === undefined
      ? ''
      : passwordFrom(flags.fromPasswordFile, '--from-password-file', 'SYNOD_FROM_PASSWORD');
  return from.split(',').map((text) => {
    const { address, hasTls } = urlOf(text.trim(), tls);
    const login = user === undefined ? [] : [passwordLogin(() => channel, user, password)];
    const files = hasTls && tls ? clientFiles(tls) : undefined;
    const channel: Client = openQuietChannel(
      parseAddress(address),
      login,
      files && { files, expects: 'host' },
    );
    return channel;
  });
}

/** @param run the id of the import, which lets these channels read the closed store */
export function channelsToSynod(flags: ClusterFlags, credentials: ClientCredentials, run: string): Client[] {
  const withRun: Interceptor = (options, nextCall) =>
    new InterceptingCall(nextCall(options), {
      start: (metadata, listener, next) => {
        metadata.set(importKey, run);
        next(metadata, listener);
      },
    });
  return flags.endpoints.map((endpoint) => openClientChannel(parseAddress(endpoint), credentials, [withRun]));
}
