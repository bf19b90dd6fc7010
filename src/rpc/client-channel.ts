import type { Client, Interceptor } from '@grpc/grpc-js';
import { CredentialFiles } from '../tls/credential-files.js';
import { formatAddress, isLoopback, type Address } from './address.js';
import { bearerToken } from './bearer-token.js';
import { openChannel } from './channel.js';
import { passwordLogin } from './login.js';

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
  /** Instead of `token`: the client logs in as this user, and again when its login expires. */
  readonly user?: string;
  /** Not sent over a network without encryption. */
  readonly password?: string;
  /** Default: connections are not encrypted. */
  readonly tls?: ClientTls;
}

/** Opens a channel of a client. @throws RangeError if the credentials cannot be used for this address */
export function openClientChannel(
  address: Address,
  credentials: ClientCredentials,
  further: readonly Interceptor[] = [],
  open = openChannel,
): Client {
  checkLogin(address, credentials);
  const { token, user, password = '', tls } = credentials;
  const interceptors = token === undefined ? [] : [bearerToken(token, address, tls !== undefined)];
  if (user !== undefined) interceptors.push(passwordLogin(() => channel, user, password));
  const files = tls && clientFiles(tls);
  const channel = open(address, [...interceptors, ...further], files && { files, expects: 'host' });
  return channel;
}

/** @throws RangeError if the user and the password cannot be used for this address */
export function checkLogin(address: Address, { token, user, password, tls }: ClientCredentials): void {
  if (user === undefined && password === undefined) return;
  if (user === undefined || password === undefined)
    throw new RangeError('a user and a password must be specified together');
  if (token !== undefined) throw new RangeError('specify either a token or a user, not both');
  if (tls === undefined && !isLoopback(address))
    throw new RangeError(
      `cannot send a password to ${formatAddress(address)}: the connection is not encrypted`,
    );
}

/** @throws RangeError for a certificate without a key, or a key without a certificate */
export function clientFiles({ ca, cert, key }: ClientTls): CredentialFiles {
  if (cert !== undefined && key !== undefined) return new CredentialFiles({ ca, identity: { cert, key } });
  if (cert === undefined && key === undefined) return new CredentialFiles({ ca });
  throw new RangeError('a client certificate and its key must be specified together');
}
