import type { ReplicaId } from '../../replicated-log/ids.js';
import type { Clock } from '../../runtime/clock.js';
import type { Patience } from '../../runtime/patience.js';

export interface RoundLengthOptions {
  readonly clock: Pick<Clock, 'now'>;
  readonly patience: Patience;
  readonly electionTimeoutMs: number;
}

interface ConnectedPeer {
  readonly connectedMs: number;
  /** Election timeouts since its last heartbeat in which it owed a response. */
  silentTimeouts: number;
  hasResponded: boolean;
}

/** The delay of a heartbeat is measured if it responds to one of this many latest rounds. */
const measuredRounds = 64;

/**
 * Decides when a heartbeat round ends: after one election timeout if all connected peers have responded, otherwise when the patience
 * with them is used up. It counts timeouts instead of time, so that a stall of this process is not held against a peer.
 */
export class RoundLength {
  readonly #options: RoundLengthOptions;
  readonly #peers = new Map<ReplicaId, ConnectedPeer>();
  /** The start of each recent round, by its number in the election. */
  readonly #startsMs = new Map<number, number>();
  #round = 0;
  #elapsedTimeouts = 0;

  constructor(options: RoundLengthOptions) {
    this.#options = options;
    this.#startsMs.set(this.#round, options.clock.now());
  }

  /** The longest round at present, in election timeouts. */
  get limitTimeouts(): number {
    const { patience, electionTimeoutMs } = this.#options;
    return Math.floor(patience.extend(electionTimeoutMs) / electionTimeoutMs);
  }

  onConnected(peer: ReplicaId): void {
    this.#peers.set(peer, { connectedMs: this.#options.clock.now(), silentTimeouts: 0, hasResponded: false });
  }

  onDisconnected(peer: ReplicaId): void {
    this.#peers.delete(peer);
  }

  /** The round does not wait for a peer that is not asked. */
  onExcused(id: ReplicaId): void {
    const peer = this.#peers.get(id);
    if (peer !== undefined) peer.hasResponded = true;
  }

  isAwaiting(peer: ReplicaId): boolean {
    return this.#peers.get(peer)?.hasResponded === false;
  }

  onHeartbeat(from: ReplicaId, round: number): void {
    const { clock, patience } = this.#options;
    const peer = this.#peers.get(from);
    const startMs = this.#startsMs.get(round);
    if (peer === undefined) return;
    peer.silentTimeouts = 0;
    peer.hasResponded ||= round === this.#round;
    // A peer that connects during a round gets its request only then.
    if (startMs !== undefined) patience.observeDelay(clock.now() - Math.max(startMs, peer.connectedMs));
  }

  /** Counts a timeout. Returns whether the round ends, which `mayEndEarly` permits although a heartbeat is missing. */
  tick(mayEndEarly: boolean): boolean {
    const { limitTimeouts } = this;
    const peers = [...this.#peers.values()];
    this.#elapsedTimeouts += 1;
    // A peer that has responded is not asked again before the next round, however long this one waits for others.
    for (const peer of peers) if (!peer.hasResponded) peer.silentTimeouts += 1;
    const isAwaited = (peer: ConnectedPeer) => !peer.hasResponded && peer.silentTimeouts <= limitTimeouts;
    if (!mayEndEarly && this.#elapsedTimeouts < limitTimeouts && peers.some(isAwaited)) return false;
    for (const peer of peers) peer.hasResponded = false;
    this.#elapsedTimeouts = 0;
    this.#round += 1;
    this.#startsMs.set(this.#round, this.#options.clock.now());
    this.#startsMs.delete(this.#round - measuredRounds);
    return true;
  }
}
