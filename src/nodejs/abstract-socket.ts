/**
 * Holds a name in Linux's abstract namespace of Unix sockets. Only one socket can have a name, and the kernel frees it when the process ends.
 *
 * The length of an address is part of the name. Every release of Synod pads it with zeros to the full length, so that they exclude each other.
 */
import { createServer } from 'node:net';

/** The size of `sun_path`. */
const pathBytes = 108;

export interface HeldName {
  release(): Promise<void>;
}

/**
 * Holds a name without keeping the event loop alive.
 * @throws Error with the code `EADDRINUSE` if another socket has the name
 */
export async function holdAbstractName(name: string): Promise<HeldName> {
  const path = `\0${name}`.padEnd(pathBytes, '\0');
  const server = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen({ path, exclusive: true }, resolve);
  });
  server.unref();
  return { release: () => new Promise((resolve) => server.close(() => resolve())) };
}
