import type { Socket } from 'node:net';

/** Sums the bytes of sockets. It reads their own counters, so it costs nothing for each message. */
export class ByteCounter {
  readonly #open = new Set<Socket>();
  readonly #closed = { bytesRead: 0, bytesWritten: 0 };

  add(socket: Socket): void {
    this.#open.add(socket);
    socket.once('close', () => {
      this.#open.delete(socket);
      this.#closed.bytesRead += socket.bytesRead;
      this.#closed.bytesWritten += socket.bytesWritten;
    });
  }

  total(direction: 'bytesRead' | 'bytesWritten'): number {
    return [...this.#open].reduce((sum, socket) => sum + socket[direction], this.#closed[direction]);
  }
}
