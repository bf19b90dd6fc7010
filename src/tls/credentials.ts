import { constants, createPrivateKey, X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSecureContext, type SecureContext } from 'node:tls';
import { errorMessage } from '../runtime/errors.js';
import { decodeText } from '../runtime/text.js';
import { readProblem } from '../runtime/secrets.js';

/** PEM files of one side of TLS connections. */
export interface CredentialPaths {
  /** The certificate, followed by intermediate ones if there are any; and its private key. */
  readonly identity?: { readonly cert: string; readonly key: string };
  /** The certificates of the authorities that the other side is checked against. */
  readonly ca?: string;
}

/** The content of the files. */
export interface Pem {
  readonly cert: string | undefined;
  readonly key: string | undefined;
  readonly ca: string | undefined;
}

export interface Credentials {
  readonly pem: Pem;
  readonly context: SecureContext;
  /** What this side presents. */
  readonly certificate: X509Certificate | undefined;
  /** The certificates of the CA file. */
  readonly authorities: readonly X509Certificate[];
}

/** A file with a certificate or a key cannot be used. The message has the path and the reason. */
export class CredentialsError extends Error {
  readonly code = 'SYNOD_UNUSABLE_CREDENTIALS';

  constructor(message: string, cause?: unknown) {
    super(message, { cause });
    this.name = 'CredentialsError';
  }
}

/** A certificate will become valid without any change to its file. */
export class NotYetValid extends CredentialsError {}

/** Reads the files whose content is not `given`. @throws CredentialsError */
export async function readPem({ identity, ca }: CredentialPaths, given?: Pem): Promise<Pem> {
  return {
    cert:
      identity &&
      (given?.cert ?? (await readText(identity.cert, nameOfFile(identity.cert, 'the certificate')))),
    key: identity && (given?.key ?? (await readText(identity.key, `the private key for ${identity.cert}`))),
    ca: ca === undefined ? undefined : (given?.ca ?? (await readText(ca, nameOfFile(ca, 'the CA')))),
  };
}

/**
 * Checks that the key belongs to the certificate, and that nothing has expired.
 * @param paths for messages
 * @throws CredentialsError
 */
export function checkCredentials(pem: Pem, paths: CredentialPaths, now = new Date()): Credentials {
  const { cert, key, ca } = pem;
  const { identity } = paths;
  let certificate: X509Certificate | undefined;
  if (identity !== undefined && cert !== undefined && key !== undefined) {
    [certificate] = parseCertificates(cert, identity.cert);
    checkValidity([certificate], identity.cert, now);
    checkKey(certificate, key, identity);
  }
  let authorities: X509Certificate[] = [];
  if (paths.ca !== undefined && ca !== undefined) {
    authorities = parseCertificates(ca, paths.ca);
    checkValidity(authorities, paths.ca, now);
  }
  try {
    // Each certificate of the CA file is a trust anchor, also an intermediate one.
    const context = createSecureContext({
      ...pem,
      allowPartialTrustChain: ca !== undefined,
      secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
    });
    return { pem, context, certificate, authorities };
  } catch (error) {
    const files = [identity?.cert, identity?.key, paths.ca].filter((path) => path !== undefined);
    throw new CredentialsError(`${files.join(', ')}: unusable for TLS: ${errorMessage(error)}`, error);
  }
}

/** When the own certificate and the last of the authorities expire, in milliseconds of Unix time. */
export function expiriesOf({
  certificate,
  authorities,
}: Credentials): Record<'own' | 'authority', number | undefined> {
  const endOf = ({ validTo }: X509Certificate) => Date.parse(validTo);
  return {
    own: certificate && endOf(certificate),
    authority: authorities.length === 0 ? undefined : Math.max(...authorities.map(endOf)),
  };
}

/** PEM that was given instead of a path, also in base64, can include the private key. */
const nameOfFile = (path: string, content: string): string => (/-----|LS0tLS|\n/.test(path) ? content : path);

async function readText(path: string, name: string): Promise<string> {
  try {
    return decodeText(await readFile(path));
  } catch (error) {
    // The error is not kept as the cause, because it contains the path.
    throw new CredentialsError(`${name}: cannot be read: ${readProblem(error)}`);
  }
}

/** @throws CredentialsError unless there is at least one certificate */
function parseCertificates(pem: string, path: string): [X509Certificate, ...X509Certificate[]] {
  const blocks = pem
    .split(/(?=-----BEGIN )/)
    .filter(
      (block) =>
        block.startsWith('-----BEGIN CERTIFICATE-----') && block.includes('-----END CERTIFICATE-----'),
    );
  try {
    const [first, ...others] = blocks.map((block) => new X509Certificate(block));
    if (first !== undefined) return [first, ...others];
  } catch (error) {
    throw new CredentialsError(`${path}: a certificate is malformed: ${errorMessage(error)}`, error);
  }
  throw new CredentialsError(
    `${path}: contains no certificate; expected PEM, which starts with -----BEGIN CERTIFICATE-----`,
  );
}

/** One valid certificate is enough: a list of authorities can contain former ones. @throws CredentialsError */
function checkValidity(certificates: readonly X509Certificate[], path: string, now: Date): void {
  const problems = certificates.map((certificate) => validityProblem(certificate, now));
  if (problems.includes(undefined)) return;
  const early = certificates.findIndex(({ validTo }) => now <= new Date(validTo));
  if (early >= 0) throw new NotYetValid(`${path}: ${problems[early]}`);
  throw new CredentialsError(`${path}: ${problems[0]}`);
}

/** Why a certificate is not valid now; undefined if it is. */
export function validityProblem({ validFrom, validTo }: X509Certificate, now: Date): string | undefined {
  if (now > new Date(validTo)) return `expired on ${validTo}`;
  if (now < new Date(validFrom)) return `not valid before ${validFrom}; check the system clock`;
  return undefined;
}

/** @throws CredentialsError */
function checkKey(
  certificate: X509Certificate,
  key: string,
  paths: { readonly cert: string; readonly key: string },
): void {
  let isOfCertificate: boolean;
  try {
    isOfCertificate = certificate.checkPrivateKey(createPrivateKey(key));
  } catch (error) {
    throw new CredentialsError(`${paths.key}: contains no usable private key: ${errorMessage(error)}`, error);
  }
  if (!isOfCertificate)
    throw new CredentialsError(`${paths.key}: does not match the certificate in ${paths.cert}`);
}
