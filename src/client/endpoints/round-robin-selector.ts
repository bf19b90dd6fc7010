import { Listeners } from '../../runtime/events.js';
import type { Random } from '../../runtime/random.js';
import {
  EndpointFailures,
  type EndpointCursor,
  type EndpointSelector,
  type ReplicaConnection,
} from './endpoint-selector.js';
import { backoffMs, retryAfterMs, type RetryableFailure } from '../calls/retry-policy.js';

/** Tries replicas in turn, starting with the one that answered last, or the leader that it named. */
export class RoundRobinSelector implements EndpointSelector {
  readonly failures = new EndpointFailures();
  /** Emits after the first answer, and when calls move from one replica to another. */
  readonly moved = new Listeners<[]>();
  #connections: readonly ReplicaConnection[];
  #found: readonly ReplicaConnection[] = [];
  #preferred: ReplicaConnection | undefined;

  /** @param given by the user, at least one. They stay for ever */
  constructor(
    readonly given: readonly ReplicaConnection[],
    readonly random: Random,
  ) {
    this.#connections = given;
  }

  get connections(): readonly ReplicaConnection[] {
    return this.#connections;
  }

  /** Further replicas, which are tried after the given ones. The caller closes those that it leaves out. */
  get found(): readonly ReplicaConnection[] {
    return this.#found;
  }

  set found(found: readonly ReplicaConnection[]) {
    for (const left of this.#found) if (!found.includes(left)) this.failures.remove(left.address);
    this.#found = found;
    this.#connections = [...this.given, ...found];
    if (this.#preferred !== undefined && !this.#connections.includes(this.#preferred))
      this.#preferred = undefined;
  }

  /** The replica for the next call. */
  get preferred(): ReplicaConnection {
    return this.#preferred ?? this.after(undefined);
  }

  prefer(connection: ReplicaConnection): void {
    if (connection === this.#preferred) return;
    this.#preferred = connection;
    this.moved.emit();
  }

  /** The next replica in turn; the first one after a replica that is not used any more. */
  after(connection: ReplicaConnection | undefined): ReplicaConnection {
    const index = connection === undefined ? -1 : this.#connections.indexOf(connection);
    const next = this.#connections[(index + 1) % this.#connections.length];
    if (next === undefined) throw new RangeError('there is no endpoint');
    return next;
  }

  /**
   * The leader that a replica has named. From a given endpoint, calls move to given ones only: it may stand for others, as a load
   * balancer does.
   */
  leaderFrom(connection: ReplicaConnection, leader: string | undefined): ReplicaConnection | undefined {
    if (leader === undefined) return undefined;
    const candidates = this.given.includes(connection) ? this.given : this.#connections;
    return candidates.find(({ address }) => address === leader);
  }

  startCall(): EndpointCursor {
    return new RoundRobinCursor(this);
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }
}

const noConnections: readonly ReplicaConnection[] = [];

/** The position of one call. With a shared position, concurrent failures would skip replicas. */
class RoundRobinCursor implements EndpointCursor {
  #current: ReplicaConnection;
  #attempts = 0;
  /** The replicas that have failed in this round. */
  #failed: readonly ReplicaConnection[] = noConnections;

  constructor(private readonly selector: RoundRobinSelector) {
    this.#current = selector.preferred;
  }

  connection(): ReplicaConnection {
    // The replica may have left while the call waited.
    if (this.#attempts > 0 && !this.selector.connections.includes(this.#current))
      this.#current = this.selector.preferred;
    return this.#current;
  }

  onFailure(failure: RetryableFailure): number {
    this.#attempts += 1;
    this.#current = this.#next(failure);
    return this.#waitMs(failure);
  }

  onAnswer(leader?: string): void {
    this.selector.prefer(this.selector.leaderFrom(this.#current, leader) ?? this.#current);
  }

  #next(failure: RetryableFailure): ReplicaConnection {
    if (failure.kind === 'wait') return this.#current;
    const leader = failure.kind === 'other-replica' ? failure.address : undefined;
    this.selector.moved.emit();
    const failed = [...this.#failed, this.#current];
    const isRoundOver = this.selector.connections.every((connection) => failed.includes(connection));
    this.#failed = isRoundOver ? noConnections : failed;
    // Stale hints could otherwise lead past the only replica that can respond, in every round.
    const named = this.selector.leaderFrom(this.#current, leader);
    if (named !== undefined && !this.#failed.includes(named)) return named;
    let next = this.selector.after(this.#current);
    while (this.#failed.includes(next)) next = this.selector.after(next);
    return next;
  }

  /** Backs off only after a full round in which every replica failed. */
  #waitMs(failure: RetryableFailure): number {
    const { connections, random } = this.selector;
    if (failure.kind === 'wait') return retryAfterMs(failure.ms, random);
    const rounds = Math.floor(this.#attempts / connections.length);
    return rounds === 0 || this.#attempts % connections.length !== 0 ? 0 : backoffMs(rounds, random);
  }
}
