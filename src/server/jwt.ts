import { createPrivateKey, createPublicKey } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSigner, createVerifier } from 'fast-jwt';
import { z } from 'zod';
import { shownName, storedName } from '../api/access/stored-users.js';
import type { Claim, Tokens } from '../api/access/tokens.js';
import { notOffered } from '../api/call/errors.js';
import { durationMsOf } from '../runtime/duration.js';
import { readProblem } from '../runtime/secrets.js';

const algorithms = [
  'HS256',
  'HS384',
  'HS512',
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
  'EdDSA',
] as const;

/** Another issuer may claim a revision beyond the safe integers, such as the greatest one of 64 bits. */
const claims = z.object({ username: z.string(), revision: z.number().nonnegative(), exp: z.number() });

export interface JsonWebTokens extends Tokens {
  /** Whether this replica has only the public key, so that another party issues the tokens. */
  readonly areIssuedElsewhere: boolean;
}

/** Returns the keys to sign and to verify. A replica with only the public key accepts the tokens of others. */
async function readKeys(
  options: ReadonlyMap<string, string>,
  isSymmetric: boolean,
): Promise<[Buffer | string | undefined, Buffer | string]> {
  const read = async (name: string): Promise<Buffer | undefined> => {
    const path = options.get(name);
    if (path === undefined) return undefined;
    return readFile(path).catch((error: unknown) => {
      throw new RangeError(`${name} cannot be read: ${readProblem(error)}`);
    });
  };
  const secret = await read('priv-key');
  const open = isSymmetric ? secret : ((await read('pub-key')) ?? secret);
  if (open === undefined || open.length === 0) throw new RangeError('priv-key is missing or empty');
  if (isSymmetric) return [secret, open];
  return [
    secret && createPrivateKey(secret).export({ type: 'pkcs8', format: 'pem' }),
    createPublicKey(open).export({ type: 'spki', format: 'pem' }),
  ];
}

/** JSON Web Tokens with the claims of etcd. @param list etcd's options, such as `sign-method=RS256` @throws Error */
export async function openJwt(list: readonly string[]): Promise<JsonWebTokens> {
  const options = new Map(
    list.map((option, index) => {
      const [, name, value] = /^(sign-method|pub-key|priv-key|ttl)=(.+)$/.exec(option) ?? [];
      if (name === undefined || value === undefined)
        throw new RangeError(
          `option ${index + 1} is not sign-method=NAME, pub-key=FILE, priv-key=FILE or ttl=DURATION`,
        );
      return [name, value];
    }),
  );
  const algorithm = algorithms.find((name) => name === options.get('sign-method'));
  if (algorithm === undefined) throw new RangeError(`sign-method must be one of ${algorithms.join(', ')}`);
  const ttlMs = durationMsOf(options.get('ttl') ?? '5m');
  const [secret, open] = await readKeys(options, algorithm.startsWith('HS'));
  const sign = secret === undefined ? undefined : createSigner({ key: secret, algorithm, noTimestamp: true });
  const verify = createVerifier({ key: open, algorithms: [algorithm], cache: true });
  // This throws if the keys do not belong together.
  if (sign !== undefined) verify(sign({}));
  const verifier = (token: string): (() => Claim | undefined) => {
    try {
      const { username, revision, exp } = claims.parse(verify(token));
      const claim = { user: storedName(username), revision };
      return () => (Date.now() < exp * 1000 ? claim : undefined);
    } catch {
      return () => undefined;
    }
  };
  const issue = ({ user, revision }: Claim): Promise<string> =>
    sign === undefined
      ? Promise.reject(notOffered('this replica has no private key to sign tokens'))
      : Promise.resolve(
          sign({ username: shownName(user), revision, exp: Math.ceil((Date.now() + ttlMs) / 1000) }),
        );
  return { areBoundToRevision: true, areIssuedElsewhere: sign === undefined, issue, verifier };
}
