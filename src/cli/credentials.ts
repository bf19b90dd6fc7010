import { readFileSync } from 'node:fs';
import { parseAddress } from '../rpc/address.js';
import { bearerToken } from '../rpc/bearer-token.js';
import { checkLogin, clientFiles, type ClientCredentials, type ClientTls } from '../rpc/client-channel.js';
import { errorMessage } from '../runtime/errors.js';
import { decodeText } from '../runtime/text.js';
import { wrongUsage } from './errors.js';
import { readProblem } from '../runtime/secrets.js';

/** A token on the command line would be visible to other users of the machine. */
export const tokenVariable = 'SYNOD_TOKEN';

/** Flags that identify a client, and the replicas to it. */
export interface CredentialFlags {
  readonly tokenFile?: string;
  readonly user?: string;
  readonly passwordFile?: string;
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  /** Set by a connections file on the command line, whose cluster must not get the token of another. */
  readonly ignoresVariables?: boolean;
}

/**
 * The credentials of a command: TLS files, and the content of `--token-file`, or else of the variable.
 * @throws CommandFailure if they cannot be used
 */
export async function clientCredentials(
  flags: CredentialFlags & { readonly endpoints: readonly string[] },
): Promise<ClientCredentials> {
  const tls = await tlsFiles(flags);
  const { user, passwordFile } = flags;
  if (user !== undefined) {
    const login = {
      user,
      password: passwordFrom(passwordFile, '--password-file', 'SYNOD_PASSWORD'),
      ...(tls && { tls }),
    };
    try {
      for (const endpoint of flags.endpoints) checkLogin(parseAddress(endpoint), login);
    } catch (error) {
      throw wrongUsage(errorMessage(error));
    }
    return login;
  }
  if (passwordFile !== undefined) throw wrongUsage('--password-file requires --user');
  const token = tokenFrom(flags, tls !== undefined);
  return { ...(token !== undefined && { token }), ...(tls && { tls }) };
}

/** Reads the files once, because calls would report a wrong one only after their timeout. */
export async function tlsFiles({ ca, cert, key }: CredentialFlags): Promise<ClientTls | undefined> {
  if (ca === undefined && cert === undefined && key === undefined) return undefined;
  if (ca === undefined) throw wrongUsage('--cert and --key require --ca, the CA certificate of the replicas');
  const tls = { ca, ...(cert !== undefined && { cert }), ...(key !== undefined && { key }) };
  try {
    await clientFiles(tls).refresh();
    return tls;
  } catch (error) {
    throw wrongUsage(errorMessage(error));
  }
}

function tokenFrom(
  { tokenFile, endpoints, ignoresVariables }: CredentialFlags & { readonly endpoints: readonly string[] },
  isEncrypted: boolean,
): string | undefined {
  if (tokenFile === undefined && ignoresVariables) return undefined;
  const token =
    tokenFile === undefined ? process.env[tokenVariable] : readSecret(tokenFile, '--token-file').trim();
  if (token === undefined || (token === '' && tokenFile === undefined)) return undefined;
  try {
    for (const endpoint of endpoints) bearerToken(token, parseAddress(endpoint), isEncrypted);
  } catch (error) {
    throw wrongUsage(`${tokenFile ?? tokenVariable}: ${errorMessage(error)}`);
  }
  return token;
}

/** The content of a file without its last line ending, or else the variable. @throws CommandFailure */
export function passwordFrom(file: string | undefined, flag: string, variable: string): string {
  const password = file === undefined ? process.env[variable] : readSecret(file, flag).replace(/\r?\n$/, '');
  if (password === undefined) throw wrongUsage(`a user requires a password in ${flag} or ${variable}`);
  return password;
}

function readSecret(file: string, flag: string): string {
  try {
    return decodeText(readFileSync(file));
  } catch (error) {
    throw wrongUsage(`${flag}: ${readProblem(error)}`);
  }
}
