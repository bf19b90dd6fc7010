// Explains why OpenSSL has rejected a certificate. Its codes mislead for some certificates that Go, and therefore etcd, accepts.
// Nothing here may overrule it: Node.js reports only the last error of a verification, which can hide an earlier one.
import type { X509Certificate } from 'node:crypto';
import { validityProblem } from './credentials.js';

export interface Verification {
  /** The side of the connection that has presented the certificate. */
  readonly side: 'client' | 'server';
  readonly authorities: readonly X509Certificate[];
}

/** Names in certificates come from outside. */
const textLimit = 200;
export const shortened = (text: string): string =>
  text.length > textLimit ? `${text.slice(0, textLimit)}…` : text;

export const quotedName = (name: string): string => `"${name.replaceAll('\n', ', ')}"`;

const untrustedIssuer = new Set([
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'CERT_SIGNATURE_FAILURE',
]);

/** Returns the rest of a sentence that begins with the certificate. */
export function explainRejection(
  certificate: X509Certificate,
  code: string,
  { side, authorities }: Verification,
  now: Date,
): string {
  const invalid = validityProblem(certificate, now);
  if (invalid !== undefined) return invalid;
  if (untrustedIssuer.has(code)) return issuerProblem(certificate, code, authorities);
  if (code === 'CERT_HAS_EXPIRED') return 'was issued by a CA that has expired';
  if (code === 'CERT_NOT_YET_VALID')
    return 'was issued by a CA that is not valid yet; check the system clock';
  if (code === 'INVALID_PURPOSE') return purposeProblem(certificate, side);
  return `was rejected: ${code}`;
}

function issuerProblem(
  certificate: X509Certificate,
  code: string,
  authorities: readonly X509Certificate[],
): string {
  const issuer = shortened(quotedName(certificate.issuer));
  const namesakes = authorities.filter(({ subject }) => subject === certificate.issuer);
  if (!namesakes.some(({ publicKey }) => certificate.verify(publicKey)))
    return `was issued by ${issuer}, which is not a trusted CA`;
  if (code === 'DEPTH_ZERO_SELF_SIGNED_CERT')
    return 'has the same subject as its CA and lacks key identifiers, so it counts as self-signed; reissue it with another subject';
  if (code === 'CERT_SIGNATURE_FAILURE' && namesakes.length > 1)
    return `was issued by one of ${namesakes.length} trusted CAs named ${issuer}, and no key identifier says which; reissue it with an authority key identifier`;
  return `was signed by the trusted CA ${issuer}, but was rejected: ${code}; compare their key identifiers`;
}

const extendedUsages = { server: '1.3.6.1.5.5.7.3.1', client: '1.3.6.1.5.5.7.3.2' };
/** OpenSSL requires digitalSignature (0x80) or keyAgreement (0x08). For a server, keyEncipherment (0x20) is enough too. */
const sufficientUsages = { server: 0xa8, client: 0x88 };

function purposeProblem(certificate: X509Certificate, side: Verification['side']): string {
  if (certificate.toLegacyObject().ext_key_usage?.includes(extendedUsages[side]) === false)
    return 'has the wrong extended key usage for this side of the connection';
  if ((keyUsageOf(certificate) & sufficientUsages[side]) === 0)
    return 'lacks digitalSignature in its key usage; reissue it with that usage';
  return `may not be used by a ${side}, because of the extensions of its CA or its Netscape certificate type`;
}

/** The extension in DER: its id, whether it is critical, the headers of two strings, and the bits. */
const keyUsageExtension = /0603551d0f(?:0101..)?04..03....(..)/;

/** The first 8 bits, which Node.js does not expose. A parser of ASN.1 would delay the start of every client for one message. */
const keyUsageOf = ({ raw }: X509Certificate): number =>
  parseInt(keyUsageExtension.exec(raw.toString('hex'))?.[1] ?? 'ff', 16);
