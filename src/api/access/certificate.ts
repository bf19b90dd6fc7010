import { TLSSocket, type PeerCertificate } from 'node:tls';

/** Reading a certificate costs more than a call. */
const names = new WeakMap<TLSSocket, string | undefined>();

/** The common name of the certificate that the client of a connection has proven to own; undefined without one. */
export function certificateName(socket: object): string | undefined {
  if (!(socket instanceof TLSSocket)) return undefined;
  if (!names.has(socket)) names.set(socket, readName(socket));
  return names.get(socket);
}

function readName(socket: TLSSocket): string | undefined {
  // False if no certificate was requested, or if its chain does not end at the configured authority.
  if (!socket.authorized) return undefined;
  const certificate: Partial<PeerCertificate> = socket.getPeerCertificate();
  const name = certificate.subject?.CN;
  // A certificate with several names has an array.
  return typeof name === 'string' ? name : undefined;
}
