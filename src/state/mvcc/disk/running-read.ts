/**
 * Every read holds its revision for a while, because the file cannot know when a reader has finished. A defragmentation ends these holds
 * to free their space. A read that lasts for many turns therefore announces its start and its end, and a defragmentation spares it.
 */

export class RunningRead {
  /** Whether it has made no progress since the last call of `age`. */
  #isIdle = false;
  #isWorking = false;

  /** @param running has this read while it makes progress; undefined for a store in memory */
  constructor(
    readonly hold: () => void,
    private readonly running: Set<RunningRead> | undefined,
  ) {}

  renew(): void {
    this.#isIdle = false;
    this.running?.add(this);
    this.hold();
  }

  end(): void {
    this.running?.delete(this);
  }

  /** Ends the read if it has paused since the last call, because a client can vanish. */
  age(): void {
    if (this.#isWorking) this.hold();
    else if (this.#isIdle) this.end();
    this.#isIdle = !this.#isWorking;
  }

  /** Waits for work of the replica, which is no pause however long it takes. A failure ends the read. */
  async during<Value>(work: Promise<Value>): Promise<Value> {
    this.#isWorking = true;
    this.renew();
    try {
      return await work;
    } catch (error) {
      this.end();
      throw error;
    } finally {
      this.#isWorking = false;
    }
  }

  /** As `during`, and ends with the work. */
  through<Value>(work: Promise<Value>): Promise<Value> {
    return this.during(work).finally(() => this.end());
  }

  /** Lasts until the returned function has done its work. */
  later<Value>(work: () => Value): () => Value {
    this.renew();
    return () => {
      this.end();
      return work();
    };
  }

  /** Passes on the parts of a result, and ends with them. */
  *sending<Part>(parts: Iterable<Part>): Generator<Part> {
    try {
      for (const part of parts) {
        this.renew();
        yield part;
      }
    } finally {
      this.end();
    }
  }
}
