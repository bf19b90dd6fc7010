import { fstatSync, ftruncateSync, writeSync } from 'node:fs';
import { Socket } from 'node:net';

/** The memory of a pending write beside its text. */
const writeOverheadBytes = 256;

/** Removes the part of a write that a full disk has taken, because it can end where the output looks whole. */
function takeBack(bytes: number): void {
  try {
    if (bytes > 0) ftruncateSync(1, fstatSync(1).size - bytes);
  } catch {
    // A device cannot be shortened.
  }
}

/**
 * Standard output, which remembers its first error. Nothing is written after an error, so the output never has a gap. Writes are never
 * joined, because a pipe can take a part of a long one, and `export` decides where its output may be cut.
 */
export class StandardOutput {
  failure: unknown;
  #pendingBytes = 0;
  /** The writes that wait for an earlier one. They come from the end of `#next`, which is `#later` reversed. */
  #next: Buffer[] = [];
  readonly #later: Buffer[] = [];
  readonly #waiters = new Set<() => void>();

  constructor() {
    process.stdout.on('error', (error: Error) => void (this.failure ??= error));
  }

  /** Whether nothing is left that could be written. */
  get isFlushed(): boolean {
    return this.#pendingBytes === 0 || this.failure !== undefined;
  }

  write(text: string | Uint8Array): void {
    if (this.failure !== undefined) return;
    // Buffers lie outside the heap, which can be small.
    const bytes = Buffer.from(text);
    if (process.stdout instanceof Socket) {
      this.#pendingBytes += bytes.length + writeOverheadBytes;
      this.#later.push(bytes);
      this.#send();
      return;
    }
    let written = 0;
    try {
      // For a file, `process.stdout` takes a write that a full disk has cut short for a success.
      while (written < bytes.length) written += writeSync(1, bytes, written);
    } catch (error) {
      this.failure = error;
      takeBack(written);
    }
  }

  /** See `Terminal.flush`. */
  async flush(signal: AbortSignal, aboveBytes = 0): Promise<boolean> {
    if (this.#pendingBytes > aboveBytes && !this.isFlushed && !signal.aborted)
      await new Promise<void>((resolve) => {
        const finish = (): void => {
          this.#waiters.delete(finish);
          signal.removeEventListener('abort', finish);
          resolve();
        };
        this.#waiters.add(finish);
        signal.addEventListener('abort', finish);
      });
    return this.failure === undefined;
  }

  /** The stream would join all writes that it gets while one is in progress. */
  #send(): void {
    while (process.stdout.writableLength === 0 && this.failure === undefined) {
      if (this.#next.length === 0) this.#next = this.#later.splice(0).reverse();
      const bytes = this.#next.pop();
      if (bytes === undefined) return;
      process.stdout.write(bytes, (error) => this.#onWritten(bytes.length + writeOverheadBytes, error));
      // The callback comes in a later tick, when a watch may already wait for its next event.
      this.failure ??= process.stdout.errored ?? undefined;
    }
  }

  #onWritten(costBytes: number, error?: Error | null): void {
    if (error) this.failure ??= error;
    this.#pendingBytes -= costBytes;
    this.#send();
    if (this.isFlushed) for (const finish of this.#waiters) finish();
  }
}
