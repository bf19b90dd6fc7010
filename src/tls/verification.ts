import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { checkServerIdentity, type TLSSocket } from 'node:tls';
import { errorMessage } from '../runtime/errors.js';
import { withoutFinalDot } from './host-name.js';
import { alternativeNames, peerRoleOf } from './peer-role.js';
import { explainRejection, quotedName, shortened, type Verification } from './rejection.js';

/** If a list is not empty, a certificate must have one of its names. */
export interface AllowedNames {
  readonly commonNames: readonly string[];
  readonly hosts: readonly string[];
}

/** What the certificate of the other side has to prove, beside its issuer. */
export type Expectation =
  | { readonly kind: 'any-client' }
  | ({ readonly kind: 'named' } & AllowedNames)
  | { readonly kind: 'host'; readonly host: string }
  | { readonly kind: 'peer'; readonly role: string | undefined };

/**
 * Returns why the certificate of the other side is refused, with the names that it has and the expected ones; undefined if it
 * is accepted. Connections are opened with `rejectUnauthorized: false`, because the errors of Node.js lack these details. No
 * connection may be used without this check.
 */
export function certificateProblem(
  socket: TLSSocket,
  expected: Expectation,
  verification: Verification,
  now = new Date(),
): string | undefined {
  try {
    return problemOf(socket, expected, verification, now);
  } catch (error) {
    // Strangers can present anything, and an exception here would end the process.
    return `the certificate cannot be read: ${errorMessage(error)}`;
  }
}

function problemOf(
  socket: TLSSocket,
  expected: Expectation,
  verification: Verification,
  now: Date,
): string | undefined {
  const certificate = certificateOf(socket);
  if (certificate === undefined) return 'no certificate was presented, and one is required';
  const subject = shortened(describe(certificate));
  if (!socket.authorized)
    return `${subject} ${explainRejection(certificate, String(socket.authorizationError), verification, now)}`;
  const problem = nameProblem(certificate, expected);
  return problem && `${subject} ${problem}`;
}

/** The certificate that the other side presented, which is not checked. */
export function certificateOf(socket: TLSSocket): X509Certificate | undefined {
  const raw = rawOf(socket.getPeerCertificate());
  return raw && new X509Certificate(raw);
}

/** Without a certificate, Node.js returns an empty object. */
const rawOf = ({ raw }: { readonly raw?: Buffer }): Buffer | undefined => raw;

/** The subject can be empty. */
const describe = ({ subject, serialNumber }: X509Certificate): string =>
  `the certificate ${subject ? `of ${quotedName(subject)}` : `with serial number ${serialNumber}`}`;

/** Returns why a certificate lacks the expected name; undefined if it has it. */
export function nameProblem(certificate: X509Certificate, expected: Expectation): string | undefined {
  const names = () => shortened(alternativeNames(certificate).join(', ') || 'none');
  switch (expected.kind) {
    case 'any-client':
      return undefined;
    case 'named': {
      const { commonNames, hosts } = expected;
      const legacy = certificate.toLegacyObject();
      if (commonNames.length > 0 && !commonNames.some((name) => name === legacy.subject.CN))
        return 'has a common name that is not allowed';
      const hasHost = (host: string): boolean =>
        (isIP(host) === 0 ? certificate.checkHost(host, { subject: 'never' }) : certificate.checkIP(host)) !==
        undefined;
      return hosts.length === 0 || hosts.some((host) => hasHost(host) || hasHost(withoutFinalDot(host)))
        ? undefined
        : `has no allowed host name; its names: ${names()}`;
    }
    case 'host': {
      if (checkServerIdentity(expected.host, certificate.toLegacyObject()) === undefined) return undefined;
      const problem = `is not valid for ${expected.host}; its names: ${names()}`;
      if (peerRoleOf(certificate) === undefined) return problem;
      return `${problem}; reissue it for the hosts of all peer URLs, with \`synod certs --for peer --hosts\``;
    }
    case 'peer':
      if (expected.role !== undefined && peerRoleOf(certificate) === expected.role) return undefined;
      return `is not a peer certificate of this cluster; its names: ${names()}; expected: URI:${expected.role ?? 'none'}`;
  }
}
