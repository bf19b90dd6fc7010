import type { Store } from './store.js';

/** One election for the candidates of all languages. Their leases outlast the test, so a leader leads until it resigns. */
export class Election {
  readonly name = 'shop/election';
  readonly ttlSeconds = 900;
  #leader: string | undefined;
  readonly #abandoned = new Set<string>();

  constructor(private readonly store: Store) {}

  /** Lets a candidate lead whose campaign has returned. Returns a fault if it is not the only leader. */
  async lead(candidate: string): Promise<string | undefined> {
    if (this.#leader !== undefined) return `two leaders: ${candidate} and ${this.#leader}`;
    this.#leader = candidate;
    const holder = await this.store.root.holder(this.name);
    this.#leader = undefined;
    if (holder?.value === candidate) return undefined;
    return `two leaders: ${candidate}, and ${holder?.value ?? 'no key'} in the store`;
  }

  /** After an error, the key of a candidate can remain or still appear. */
  abandon(candidate: string): void {
    this.#abandoned.add(candidate);
  }

  /** Deletes an abandoned key that blocks the others, as the expiry of its lease would. */
  async unblock(): Promise<void> {
    if (this.#abandoned.size === 0) return;
    const holder = await this.store.root.holder(this.name);
    // The next call tries again if etcd leaves the outcome unknown.
    if (holder !== undefined && this.#abandoned.has(holder.value))
      await this.store.root.delete(holder.key).catch(() => undefined);
  }
}
