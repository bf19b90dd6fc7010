import type { Client, Interceptor } from '@grpc/grpc-js';
import { readFileSync } from 'node:fs';
import { errorMessage } from '../runtime/errors.js';
import { readProblem } from '../runtime/secrets.js';
import { decodeText } from '../runtime/text.js';
import { checkCredentials, NotYetValid, type CredentialPaths, type Pem } from '../tls/credentials.js';
import { CredentialFiles } from '../tls/credential-files.js';
import { formatAddress, isLoopback, type Address } from './address.js';
import { bearerToken } from './bearer-token.js';
import { openChannel } from './channel.js';
import { passwordLogin } from './login.js';

/** Paths of PEM files, or PEM text. Changed files apply to new connections. */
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
  const files = tls && new CredentialFiles(namesOf(tls), undefined, textsOf(tls));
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
function pathsOf({ ca, cert, key }: Pem & Pick<ClientTls, 'ca'>): CredentialPaths {
  if (cert !== undefined && key !== undefined) return { ca, identity: { cert, key } };
  if (cert === undefined && key === undefined) return { ca };
  throw new RangeError('a client certificate and its key must be specified together');
}

/** Accepts only paths, because a private key on a command line is visible to other users. @throws RangeError */
export const clientFiles = ({ ca, cert, key }: ClientTls): CredentialFiles =>
  new CredentialFiles(pathsOf({ ca, cert, key }));

/** Returns undefined for a path. Callers without TypeScript also pass the result of `readFileSync`. */
function pemText(source: string | Buffer | undefined): string | undefined {
  const text = source?.toString();
  return text?.includes('-----BEGIN ') === true ? text : undefined;
}

const textsOf = ({ ca, cert, key }: ClientTls): Pem => ({
  ca: pemText(ca),
  cert: pemText(cert),
  key: pemText(key),
});

/** The paths, with the name of the option in place of PEM text, which must not appear in messages. */
function namesOf({ ca, cert, key }: ClientTls): CredentialPaths {
  const nameOf = (source: string, option: string): string =>
    pemText(source) === undefined ? source : option;
  return pathsOf({
    ca: nameOf(ca, 'tls.ca'),
    cert: cert && nameOf(cert, 'tls.cert'),
    key: key && nameOf(key, 'tls.key'),
  });
}

function readOption(source: string | undefined, option: string): string | undefined {
  if (source === undefined) return undefined;
  try {
    return pemText(source) ?? decodeText(readFileSync(source));
  } catch (error) {
    // The error is not kept as the cause, because its path can be a key in another encoding.
    throw new RangeError(`${option}: cannot be read: ${readProblem(error)}, or PEM text`);
  }
}

/** Reads the files once, because calls would report a wrong one only after their timeout. @throws RangeError that names the option */
export function checkClientTls({ ca, cert, key }: ClientTls): void {
  const names = pathsOf({ ca: 'tls.ca', cert: cert && 'tls.cert', key: key && 'tls.key' });
  const pem = {
    ca: readOption(ca, 'tls.ca'),
    cert: readOption(cert, 'tls.cert'),
    key: readOption(key, 'tls.key'),
  };
  try {
    checkCredentials(pem, names);
  } catch (error) {
    if (!(error instanceof NotYetValid)) throw new RangeError(errorMessage(error), { cause: error });
  }
}
