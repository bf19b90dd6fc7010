/**
 * Memory that cannot wait, because its data has already arrived or been produced. Above the limit, the holders that have made no progress
 * for longest are evicted, so a client that stalls cannot keep others out. A holder that is alone may exceed the limit.
 */
export class EvictingPool<Holder> {
  /** In the order of their last progress. */
  readonly #holders = new Map<Holder, number>();
  #usedBytes = 0;

  /**
   * @param evict must make a holder drop its data
   * @param greatestCountBytes a larger holder counts as this much, so that the next small one does not evict it
   */
  constructor(
    readonly limitBytes: number,
    private readonly evict: (holder: Holder) => void,
    private readonly greatestCountBytes = Infinity,
  ) {}

  get usedBytes(): number {
    return this.#usedBytes;
  }

  bytesOf(holder: Holder): number {
    return this.#holders.get(holder) ?? 0;
  }

  /** Begins with the one that has made no progress for longest. */
  holders(): Iterable<Holder> {
    return this.#holders.keys();
  }

  /** Records that a holder has made progress, and what it holds now. */
  set(holder: Holder, bytes: number): void {
    this.delete(holder);
    if (bytes === 0) return;
    const countedBytes = Math.min(bytes, this.greatestCountBytes);
    if (this.#usedBytes + countedBytes > this.limitBytes) this.#makeRoom(countedBytes);
    this.#usedBytes += countedBytes;
    this.#holders.set(holder, countedBytes);
  }

  delete(holder: Holder): void {
    this.#usedBytes -= this.bytesOf(holder);
    this.#holders.delete(holder);
  }

  /** Evicts a holder. */
  remove(holder: Holder): void {
    this.delete(holder);
    this.evict(holder);
  }

  #makeRoom(bytes: number): void {
    for (const oldest of this.#holders.keys()) {
      if (this.#usedBytes + bytes <= this.limitBytes) return;
      this.remove(oldest);
    }
  }
}
