import type { Ordered } from './fair-order.js';

export type Holder = Pick<Ordered, 'user' | 'connection'>;

/** A client must leave free these parts of what its connection and its user hold. */
const freePerConnectionByte = 1 / 8;
const freePerUserByte = 1 / 32;

/** Memory that clients share. The more a client holds, the more it must leave free, so the one that holds most is rejected first. */
export class MemoryShares {
  readonly #byConnection = new WeakMap<object, number>();
  readonly #byUser = new Map<string | undefined, number>();
  #usedBytes = 0;

  constructor(protected limitBytes: number) {}

  protected get usedBytes(): number {
    return this.#usedBytes;
  }

  tryTake(holder: Holder, bytes: number): boolean {
    const connectionBytes = (this.#byConnection.get(holder.connection) ?? 0) + bytes;
    const userBytes = (this.#byUser.get(holder.user) ?? 0) + bytes;
    const freeBytes = this.limitBytes - this.#usedBytes - bytes;
    const leavesEnough = freeBytes >= connectionBytes * freePerConnectionByte + userBytes * freePerUserByte;
    // A single request may exceed the limit, or it would never run.
    if (!leavesEnough && this.#usedBytes > 0) return false;
    this.#add(holder, bytes);
    return true;
  }

  release(holder: Holder, bytes: number): void {
    this.#add(holder, -bytes);
  }

  #add({ user, connection }: Holder, bytes: number): void {
    this.#usedBytes += bytes;
    this.#byConnection.set(connection, (this.#byConnection.get(connection) ?? 0) + bytes);
    const userBytes = (this.#byUser.get(user) ?? 0) + bytes;
    if (userBytes === 0) this.#byUser.delete(user);
    else this.#byUser.set(user, userBytes);
  }
}
