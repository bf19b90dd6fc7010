/** Node.js has no Unix sockets for datagrams, so this calls the C library. The constants and the address layout are those of Linux. */
import type * as Koffi from 'koffi';
import { createRequire } from 'node:module';
import { getSystemErrorName } from 'node:util';

const unixFamily = 1;
const datagramType = 2;
const dontWaitFlag = 0x40;

function loadLibc() {
  const koffi = createRequire(import.meta.url)('koffi') as typeof Koffi;
  // The symbols of the process include those of its C library, whether that is glibc or musl.
  const library = koffi.load(null);
  return {
    socket: library.func('int socket(int, int, int)'),
    sendto: library.func('long sendto(int, const void *, size_t, int, const void *, unsigned int)'),
    close: library.func('int close(int)'),
    lastError: () => getSystemErrorName(-koffi.errno()),
  };
}

let libc: ReturnType<typeof loadLibc> | undefined;

/**
 * Sends one datagram without blocking.
 * @param path a file, or `@NAME` for a socket in the abstract namespace
 * @throws Error if it was not sent, also because the receiver's queue is full
 */
export function sendUnixDatagram(path: string, text: string): void {
  libc ??= loadLibc();
  const family = Buffer.from(Uint16Array.of(unixFamily).buffer);
  const address = Buffer.concat([family, Buffer.from(path.replace(/^@/, '\0'))]);
  const message = Buffer.from(text);
  const socket = Number(libc.socket(unixFamily, datagramType, 0));
  if (socket < 0) throw new Error(`cannot create a socket: ${libc.lastError()}`);
  try {
    const sent = Number(libc.sendto(socket, message, message.length, dontWaitFlag, address, address.length));
    if (sent < 0) throw new Error(`cannot send to ${path}: ${libc.lastError()}`);
  } finally {
    libc.close(socket);
  }
}
