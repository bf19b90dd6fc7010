import { writeFileSync } from 'node:fs';
import { Socket } from 'node:net';

/** Standard output, which remembers its first error. Nothing is written after an error, so the output never has a gap. */
export class StandardOutput {
  failure: unknown;
  #pendingWrites = 0;
  readonly #waiters = new Set<() => void>();

  constructor() {
    process.stdout.on('error', (error) => (this.failure ??= error));
  }

  get isFlushed(): boolean {
    return this.#pendingWrites === 0;
  }

  write(text: string): void {
    if (this.failure !== undefined) return;
    if (process.stdout instanceof Socket) {
      this.#pendingWrites += 1;
      process.stdout.write(text, this.#onWritten);
      return;
    }
    try {
      // For a file, `process.stdout` takes a write that a full disk has cut short for a success.
      writeFileSync(1, text);
    } catch (error) {
      this.failure = error;
    }
  }

  /** See `Terminal.flush`. */
  async flush(signal: AbortSignal): Promise<boolean> {
    if (!this.isFlushed && !signal.aborted)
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

  readonly #onWritten = (error?: Error | null): void => {
    if (error) this.failure ??= error;
    this.#pendingWrites -= 1;
    if (this.isFlushed) for (const finish of this.#waiters) finish();
  };
}
