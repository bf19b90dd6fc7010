export class Listeners<Details extends readonly unknown[]> {
  readonly #listeners = new Set<(...details: Details) => void>();

  add(listener: (...details: Details) => void): void {
    this.#listeners.add(listener);
  }

  remove(listener: (...details: Details) => void): void {
    this.#listeners.delete(listener);
  }

  emit(...details: Details): void {
    for (const listener of this.#listeners) listener(...details);
  }
}

/** Receives protocol steps synchronously: for debug logs, and for tests that crash a replica at a chosen step. */
export type Trace = (event: string, details: Record<string, unknown>) => void;
