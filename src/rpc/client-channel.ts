import type { Client, Interceptor } from '@grpc/grpc-js';
import { CredentialFiles } from '../tls/credential-files.js';
import type { Address } from './address.js';
import { bearerToken } from './bearer-token.js';
import { openChannel } from './channel.js';

/** PEM files of a client. Changed files apply to new connections. */
export interface ClientTls {
  /** The authorities that may have issued the certificates of the replicas. */
  readonly ca: string;
  /** A certificate that proves the name of the client, and its key, if the replicas require one. */
  readonly cert?: string;
  readonly key?: string;
}

/** What a client proves to replicas, and how it checks them. */
export interface ClientCredentials {
  /** Identifies the user, if the replicas control access. Not sent over a network without encryption. */
  readonly token?: string;
  /** Default: connections are not encrypted. */
  readonly tls?: ClientTls;
}

/** Opens a channel of a client. @throws RangeError if the credentials cannot be used for this address */
export function openClientChannel(
  address: Address,
  { token, tls }: ClientCredentials,
  further: readonly Interceptor[] = [],
): Client {
  const interceptors = token === undefined ? [] : [bearerToken(token, address, tls !== undefined)];
  const files = tls && clientFiles(tls);
  return openChannel(address, [...interceptors, ...further], files && { files, expects: 'host' });
}

/** @throws RangeError for a certificate without a key, or a key without a certificate */
export function clientFiles({ ca, cert, key }: ClientTls): CredentialFiles {
  if (cert !== undefined && key !== undefined) return new CredentialFiles({ ca, identity: { cert, key } });
  if (cert === undefined && key === undefined) return new CredentialFiles({ ca });
  throw new RangeError('a client certificate and its key must be specified together');
}
