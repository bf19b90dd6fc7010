/** Something that holds memory until its client sends or reads more. */
export interface Holder {
  abort(): void;
}

/** Limits the memory that slow clients cause. Above the limit, those that have been stalled for the longest time are aborted. */
export class HeldBytes {
  /** In the order of their last progress. */
  readonly #holders = new Map<Holder, number>();
  #totalBytes = 0;

  constructor(private readonly limitBytes: number) {}

  get totalBytes(): number {
    return this.#totalBytes;
  }

  /** Replaces what was counted for `holder`. */
  set(holder: Holder, bytes: number): void {
    this.#totalBytes += bytes - (this.#holders.get(holder) ?? 0);
    this.#holders.delete(holder);
    if (bytes === 0) return;
    for (const other of this.#holders.keys()) {
      if (this.#totalBytes <= this.limitBytes) break;
      this.set(other, 0);
      other.abort();
    }
    this.#holders.set(holder, bytes);
  }
}
