import { TLSSocket, type PeerCertificate } from 'node:tls';
import { alternativeNames, peerRoleOf } from '../tls/peer-role.js';
import { certificateOf } from '../tls/verification.js';

const names = new WeakMap<object, string>();
const authors = new WeakMap<object, string>();

/** The common name of the certificate that the client of a connection has proven to own; undefined without one. */
export const certificateName = (socket: object): string | undefined => names.get(socket);

/** A name of that certificate for the audit trail. Unlike the common name, it can be of a kind that identifies no user. */
export const certificateAuthor = (socket: object): string | undefined => authors.get(socket);

/** Prefers a URI, which is the identity in SPIFFE. */
function alternativeNameOf(socket: TLSSocket): string | undefined {
  const certificate = certificateOf(socket);
  const all = certificate === undefined ? [] : alternativeNames(certificate);
  const found = all.find((name) => name.startsWith('URI:')) ?? all.find((name) => /^(DNS|email):/.test(name));
  const text = found?.slice(found.indexOf(':') + 1);
  // Node.js writes a name with special characters as a JSON string.
  return text?.startsWith('"') === true ? String(JSON.parse(text)) : text;
}

/** Must be called in the turn in which the certificate is verified, so that the name is that of the same certificate. */
export function recordCertificateName(socket: TLSSocket): void {
  // False if no certificate was requested, or if its chain does not end at the configured authority.
  if (!socket.authorized) return;
  const certificate: Partial<PeerCertificate> = socket.getPeerCertificate();
  const name = certificate.subject?.CN;
  // A certificate with several names has an array.
  if (typeof name === 'string') names.set(socket, name);
  const author = [name ?? []].flat().join(', ') || alternativeNameOf(socket);
  if (author !== undefined) authors.set(socket, author);
}

/** Whether the client of a connection has shown Synod's own kind of peer certificate. The listener must require certificates. */
export function hasPeerRole(socket: object): boolean {
  const certificate = socket instanceof TLSSocket ? certificateOf(socket) : undefined;
  return certificate !== undefined && peerRoleOf(certificate) !== undefined;
}
