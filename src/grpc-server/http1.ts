import type { Duplex } from 'node:stream';

/** Takes a connection over, with the bytes received so far. */
export type AcceptHttp1 = (socket: Duplex, received: Buffer) => void;

/** Whether a connection begins like a method of HTTP/1.1. HTTP/2 begins with PRI. */
export const isHttp1 = (start: Buffer): boolean =>
  /^([A-OQ-Z]|P[^R]|PR[^I])/.test(start.toString('latin1', 0, 3));

/** Responds with status 403 and the reason, to any request. */
export const forbidding =
  (reason: string): AcceptHttp1 =>
  (socket, received) => {
    const body = `${reason}\n`;
    const head = [
      'HTTP/1.1 403 Forbidden',
      'content-type: text/plain',
      `content-length: ${Buffer.byteLength(body)}`,
      'connection: close',
    ].join('\r\n');
    const isHead = received.toString('latin1', 0, 5) === 'HEAD ';
    // The rest of the request is discarded, so that the end of the connection is noticed.
    socket.on('error', () => socket.destroy()).resume();
    socket.end(`${head}\r\n\r\n${isHead ? '' : body}`);
  };
