import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { ClusterBinding } from './cluster-binding.js';
import type { ReplicaConnection } from './endpoint-selector.js';
import type { RoundRobinSelector } from './round-robin-selector.js';

export interface MemberFollowerOptions {
  readonly selector: RoundRobinSelector;
  readonly binding: Pick<ClusterBinding, 'includes' | 'admit' | 'release'>;
  /** May throw. */
  readonly connect: (address: string) => ReplicaConnection;
  /** Timeout of one request. */
  readonly timeoutMs: number;
  readonly clock: Pick<Clock, 'now' | 'timer'>;
  /** Aborts when the clerk closes. */
  readonly closing: CancelSignal;
}

/** Longest time between two requests for the members. Finds changes that no call shows, as during a watch. */
const longestMs = 2000;
/** Time until the first request after a sign of a change. It doubles with each further one, because a replica takes time to start. */
const shortestMs = 100;

/**
 * Adds the present members of the cluster to the endpoints of a clerk, so that it goes on when all replicas that it was given have been
 * replaced or have moved. Uses only those that it can reach: behind a proxy, members have addresses that are of no use to clients.
 */
export class MemberFollower {
  readonly #options: MemberFollowerOptions;
  #timer: { readonly dueMs: number; readonly timer: Timer } | undefined;
  #isAsking = false;
  #intervalMs = shortestMs;
  #hash = 0;
  /** The members of the last complete list. */
  #listed: readonly string[] = [];

  constructor(options: MemberFollowerOptions) {
    this.#options = options;
    options.selector.moved.add(() => this.#hurry());
    options.closing.addEventListener('abort', () => this.#timer?.timer.cancel());
  }

  /** @param hash of the members' addresses, as a replica has sent it; 0 if it has none */
  onHash(hash: number): void {
    if (hash === this.#hash || hash === 0) return;
    this.#hash = hash;
    this.#hurry();
  }

  #hurry(): void {
    this.#intervalMs = shortestMs;
    this.#schedule();
  }

  #schedule(): void {
    const { clock, closing } = this.#options;
    const dueMs = clock.now() + this.#intervalMs;
    if (closing.aborted || this.#isAsking || (this.#timer !== undefined && this.#timer.dueMs <= dueMs))
      return;
    this.#timer?.timer.cancel();
    const timer = clock.timer(this.#intervalMs, () => {
      this.#timer = undefined;
      void this.#update();
    });
    this.#timer = { dueMs, timer };
  }

  async #update(): Promise<void> {
    this.#isAsking = true;
    this.#intervalMs = Math.min(2 * this.#intervalMs, longestMs);
    const addresses = await this.#listMembers();
    if (addresses !== undefined) await this.#use(addresses);
    this.#isAsking = false;
    this.#schedule();
  }

  /** Asks one replica after the other, and first the one that has answered last. */
  async #listMembers(): Promise<readonly (string | undefined)[] | undefined> {
    const { selector, timeoutMs, closing } = this.#options;
    const { connections, preferred } = selector;
    for (const { listMembers } of new Set([preferred, ...connections])) {
      if (closing.aborted) return undefined;
      const addresses = await listMembers?.(undefined, { timeoutMs, signal: closing }).catch(() => undefined);
      if (addresses !== undefined) return addresses;
    }
    return undefined;
  }

  async #use(addresses: readonly (string | undefined)[]): Promise<void> {
    const { selector, binding, closing } = this.#options;
    const known = addresses.filter((address) => address !== undefined);
    const used = selector.connections.map(({ address }) => address);
    const unused = known.filter((address) => !used.includes(address));
    const connected = await Promise.all(unused.map((address) => this.#connect(address)));
    const added = connected.filter((connection) => connection !== undefined);
    if (closing.aborted) {
      for (const connection of added) connection.close();
      return;
    }
    // A member whose address is not known yet may have any of the earlier ones.
    const isComplete = known.length === addresses.length;
    const hasLeft = (address: string) => isComplete && !known.includes(address);
    for (const address of this.#listed) if (hasLeft(address)) binding.release(address);
    if (isComplete) this.#listed = known;
    const found = [...selector.found, ...added];
    selector.found = found.filter(({ address }) => !hasLeft(address));
    // Calls under way end first.
    for (const connection of found) if (hasLeft(connection.address)) connection.close();
  }

  /** Returns undefined unless the replica can be reached. */
  async #connect(address: string): Promise<ReplicaConnection | undefined> {
    const { binding, connect, timeoutMs } = this.#options;
    let connection: ReplicaConnection;
    try {
      connection = connect(address);
    } catch {
      // The address is not valid, or the credentials must not be sent there.
      return undefined;
    }
    if (await binding.includes(connection, timeoutMs)) return binding.admit(connection);
    connection.close();
    return undefined;
  }
}
