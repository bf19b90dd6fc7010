import { isIP, type Socket } from 'node:net';
import { connect, type TLSSocket } from 'node:tls';
import { errorMessage } from '../runtime/errors.js';
import type { CredentialFiles } from './credential-files.js';
import { withoutFinalDot } from './host-name.js';
import { peerRoleOf } from './peer-role.js';
import { certificateProblem } from './verification.js';

/** TLS of the connections that this side opens. */
export interface ConnectionTls {
  readonly files: CredentialFiles;
  /** What the server has to prove: the host name that was dialled, or that it is a replica of this cluster. */
  readonly expects: 'host' | 'peer';
  /** Called when this side refuses a server, or the two cannot agree on TLS. */
  readonly onRefused?: (reason: string, host: string) => void;
}

/**
 * Encrypts a connection. Uses the certificates that are in the files now.
 * @throws Error with the reason, if the server does not speak TLS or does not prove who it is
 */
export async function secureSocket(
  socket: Socket,
  host: string,
  { files, expects, onRefused }: ConnectionTls,
  protocol: 'h2' | 'http/1.1' = 'h2',
): Promise<TLSSocket> {
  // The server can reset the connection while the files are read, and an error without a listener ends the process.
  socket.on('error', () => undefined);
  const { context, certificate, authorities } = await files.refresh();
  // A handshake on a closed socket would neither succeed nor fail.
  if (!socket.writable) throw new Error('TLS: the server closed the connection before the handshake');
  const servername = withoutFinalDot(host);
  const secured = await handshake(
    connect({
      socket,
      secureContext: context,
      ALPNProtocols: [protocol],
      ...(isIP(servername) === 0 && { servername }),
      // `certificateProblem` decides.
      rejectUnauthorized: false,
      checkServerIdentity: () => undefined,
    }),
    (reason) => onRefused?.(reason, host),
  );
  const problem = certificateProblem(
    secured,
    expects === 'host'
      ? { kind: 'host', host }
      : { kind: 'peer', role: certificate && peerRoleOf(certificate) },
    { side: 'server', authorities },
  );
  if (problem === undefined) return secured;
  secured.destroy();
  onRefused?.(problem, host);
  throw new Error(`TLS: ${problem}`);
}

const handshake = (socket: TLSSocket, onMismatch: (reason: string) => void): Promise<TLSSocket> =>
  new Promise((resolve, reject) => {
    socket.once('secureConnect', () => resolve(socket));
    // Stays: the next owner of the socket listens later, and an error without a listener ends the process.
    socket.on('error', (error: Error) => {
      // Only the errors of OpenSSL have a reason. The others are those of the network.
      if ('reason' in error) onMismatch(isPlainText(error) ? explain(error) : String(error.reason));
      reject(new Error(explain(error), { cause: error }));
    });
    socket.once('close', () =>
      reject(new Error('TLS: the server closed the connection during the handshake')),
    );
  });

const isPlainText = (error: Error): boolean =>
  'code' in error && error.code === 'ERR_SSL_WRONG_VERSION_NUMBER';

const explain = (error: Error): string =>
  isPlainText(error) ? 'the server does not use TLS' : `TLS: ${errorMessage(error)}`;
