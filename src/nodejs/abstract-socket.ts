/**
 * Holds a name in Linux's abstract namespace of Unix sockets. Only one socket can have a name, and the kernel frees it when the process ends.
 *
 * The length of an address is part of the name. libuv 1.46 pads a name with zeros to the full length, and later versions do not,
 * so every release of Synod pads it itself. libuv 1.48 to 1.50 refuse a padded name, and there the C library binds it.
 */
import { once } from 'node:events';
import { createServer, Socket } from 'node:net';
import { codeOf } from './disk.js';
import { libcFunction } from './libc.js';

/** The size of `sun_path`. */
const pathBytes = 108;
const unixFamily = 1;
const streamType = 1;
const closeOnExecFlag = 0x80000;

export interface HeldName {
  release(): Promise<void>;
}

/**
 * Holds a name without keeping the event loop alive.
 * @throws Error with the code `EADDRINUSE` if another socket has the name
 */
export async function holdAbstractName(name: string): Promise<HeldName> {
  const path = `\0${name}`.padEnd(pathBytes, '\0');
  try {
    return await bindWithLibuv(path);
  } catch (error) {
    if (codeOf(error) !== 'EINVAL') throw error;
    return bindWithLibc(path);
  }
}

async function bindWithLibuv(path: string): Promise<HeldName> {
  const server = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen({ path, exclusive: true }, resolve);
  });
  server.unref();
  return { release: () => new Promise((resolve) => server.close(() => resolve())) };
}

function bindWithLibc(path: string): HeldName {
  const createSocket = libcFunction('int socket(int, int, int)');
  const bind = libcFunction('int bind(int, const void *, unsigned int)');
  const family = Buffer.from(Uint16Array.of(unixFamily).buffer);
  const address = Buffer.concat([family, Buffer.from(path)]);
  const fd = createSocket(unixFamily, streamType | closeOnExecFlag, 0);
  // As the owner of the descriptor, Node.js closes it only once, and also when a worker thread ends.
  const socket = new Socket({ fd, readable: false, writable: false }).unref();
  try {
    bind(fd, address, address.length);
  } catch (error) {
    socket.destroy();
    throw error;
  }
  return {
    release: async () => {
      if (!socket.destroyed) await once(socket.destroy(), 'close');
    },
  };
}
