import { randomInt } from 'node:crypto';
import { createServer, type Server } from 'node:net';
import { pagePortOffset, peerPortOffset } from '../../src/server/addresses.js';

const attemptLimit = 200;
/** Ports of one reservation. Its first port is the lock. */
const blockSize = 10;
/** All processes share 1,000 blocks, and a worker of mocha runs many files. */
const reservationsLimit = 150;
const locks: Server[] = [];

/** Resolves with undefined if the port is in use. */
const listenAt = (port: number): Promise<Server | undefined> =>
  new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', () => resolve(undefined));
    server.listen(port, '127.0.0.1', () => resolve(server.unref()));
  });

async function isFree(port: number): Promise<boolean> {
  const server = await listenAt(port);
  if (server !== undefined) await new Promise((resolve) => server.close(resolve));
  return server !== undefined;
}

/** The first port of a block from 10,000 to 30,000, below the ephemeral ports. Every second hundred is left for peers and pages. */
const randomBlock = (): number =>
  10_000 + 2 * peerPortOffset * randomInt(100) + blockSize * randomInt(peerPortOffset / blockSize);

/**
 * Reserves up to 9 consecutive ports of 127.0.0.1, with their ports for peers and the page, until `reservationsLimit` later
 * reservations have displaced them. Tests in other processes cannot take them before a server has started, or while it is down.
 */
export async function freePorts(count: number): Promise<number[]> {
  if (count >= blockSize) throw new RangeError(`a block has no ${count} ports`);
  for (let attempt = 0; attempt < attemptLimit; attempt += 1) {
    const lock = randomBlock();
    const server = await listenAt(lock);
    if (server === undefined) continue;
    if (locks.push(server) > reservationsLimit) locks.shift()?.close();
    const first = lock + 1;
    const ports = Array.from({ length: count }, (_, index) => first + index);
    const free = await Promise.all(
      [first + pagePortOffset, ...ports.flatMap((port) => [port, port + peerPortOffset])].map(isFree),
    );
    if (free.every(Boolean)) return ports;
  }
  throw new Error(`no ${count} consecutive free ports found in ${attemptLimit} attempts`);
}
