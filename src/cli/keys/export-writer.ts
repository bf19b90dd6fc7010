/**
 * An export has no last line that marks its end, so that a filtered one can still be imported. To make a cut export invalid all the same,
 * each write but the last ends inside an entry. That holds however the process ends, because `StandardOutput` leaves no part of a
 * write in a file, and a pipe takes a short write whole or not at all.
 */
import { printResult, type Terminal } from '../terminal.js';

/** PIPE_BUF of POSIX. */
const atomicWriteBytes = process.platform === 'linux' ? 4096 : 512;

const entryEnd = '}\n';

export class ExportWriter {
  /** The text that is not written yet. It reaches to the end of the last line. */
  #held = '';
  #heldBytes = 0;

  constructor(private readonly terminal: Terminal) {}

  /** Adds a JSON object with its newline. Returns whether anything was written. */
  add(line: string): boolean {
    const bytes = Buffer.byteLength(line);
    if (this.#heldBytes + bytes < atomicWriteBytes) {
      this.#held += line;
      this.#heldBytes += bytes;
      return false;
    }
    this.#write(this.#held + line.slice(0, 1));
    this.#held = line.slice(1);
    if (bytes >= atomicWriteBytes) {
      // A long write can be cut anywhere, so it contains no end of an entry.
      this.#write(this.#held.slice(0, -entryEnd.length));
      this.#held = entryEnd;
    }
    this.#heldBytes = Buffer.byteLength(this.#held);
    return true;
  }

  end(): void {
    this.#write(this.#held);
  }

  #write(text: string): void {
    printResult(this.terminal, {}, {}, text);
  }
}
