import type { Clerk } from '../../../client/clerk.js';

const keyCount = 64;
const tickMs = 20;

type LoadClerk = Pick<Clerk, 'put' | 'get' | 'close'>;

/** Writes ascending numbers to some keys, and reads each twice. A key has one call at a time, which bounds the calls in an outage. */
export class Load {
  readonly #idleKeys = Array.from(
    { length: keyCount },
    (_, index) => `demo-load/${String(index).padStart(2, '0')}`,
  );
  readonly #acknowledged = new Map<string, number>();
  #writesPerSecond = 0;
  #count = 0;
  #clerk: LoadClerk | undefined;
  #timer: NodeJS.Timeout | undefined;

  /** @param connect returns a clerk without a timeout, so that no abandoned write can replace a later one */
  constructor(private readonly connect: () => LoadClerk) {}

  get writesPerSecond(): number {
    return this.#writesPerSecond;
  }

  setRate(writesPerSecond: number): void {
    this.#writesPerSecond = writesPerSecond;
    clearInterval(this.#timer);
    if (writesPerSecond === 0) return;
    const startMs = performance.now();
    let started = 0;
    this.#timer = setInterval(() => {
      const due = Math.floor(((performance.now() - startMs) * writesPerSecond) / 1000);
      for (const key of this.#idleKeys.splice(0, due - started)) void this.#write(key);
      started = due;
    }, tickMs);
  }

  /** Reads all written keys, and counts those with an older value than the last acknowledged one. @throws ClerkError */
  async verify(): Promise<{ readonly keys: number; readonly outdated: number }> {
    const results = await Promise.all(
      [...this.#acknowledged].map(
        async ([key, count]) => Number(await this.#clerk?.get(key, { timeoutMs: 10_000 })) >= count,
      ),
    );
    return { keys: results.length, outdated: results.filter((isCurrent) => !isCurrent).length };
  }

  close(): void {
    this.setRate(0);
    void this.#clerk?.close();
  }

  async #write(key: string): Promise<void> {
    this.#count += 1;
    const count = this.#count;
    try {
      this.#clerk ??= this.connect();
      await this.#clerk.put(key, String(count));
      this.#acknowledged.set(key, count);
      await Promise.all([this.#clerk.get(key), this.#clerk.get(key)]);
    } catch {
      // The plots show that writes fail.
    }
    this.#idleKeys.push(key);
  }
}
