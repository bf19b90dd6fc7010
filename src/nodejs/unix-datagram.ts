/** Node.js has no Unix sockets for datagrams, so this calls the C library. The constants and the address layout are those of Linux. */
import { errorMessage } from '../runtime/errors.js';
import { libcFunction } from './libc.js';

const unixFamily = 1;
const datagramType = 2;
const dontWaitFlag = 0x40;

/**
 * Sends one datagram without blocking.
 * @param path a file, or `@NAME` for a socket in the abstract namespace
 * @throws Error if it was not sent, also because the receiver's queue is full
 */
export function sendUnixDatagram(path: string, text: string): void {
  const createSocket = libcFunction('int socket(int, int, int)');
  const sendTo = libcFunction('long sendto(int, const void *, size_t, int, const void *, unsigned int)');
  const close = libcFunction('int close(int)');
  const family = Buffer.from(Uint16Array.of(unixFamily).buffer);
  const address = Buffer.concat([family, Buffer.from(path.replace(/^@/, '\0'))]);
  const message = Buffer.from(text);
  let socket: number | undefined;
  try {
    socket = createSocket(unixFamily, datagramType, 0);
    sendTo(socket, message, message.length, dontWaitFlag, address, address.length);
  } catch (error) {
    throw new Error(`cannot send to ${path}: ${errorMessage(error)}`, { cause: error });
  } finally {
    if (socket !== undefined) close(socket);
  }
}
