/**
 * Decides when a heartbeat round ends: after one election timeout if all connected peers have responded, otherwise when the patience
 * with them is used up. It counts timeouts instead of time, so that a stall of this process is not held against a peer.
 *
 * Heartbeats wait behind entries on their stream, and on a slow link one entry can take many rounds. An election or a new synchronization
 * would only send it again. A peer whose heartbeat is missing therefore counts as alive while its connection is making progress.
 */
import type { ReplicaId } from '../../../replicated-log/ids.js';
import type { Progress } from '../../../rpc/call.js';
import type { Clock } from '../../../runtime/clock.js';
import type { Patience } from '../../../runtime/patience.js';

/** The delay of a heartbeat is measured if it responds to one of this many latest rounds. */
const measuredRounds = 64;
/** Less in one election timeout is no progress: a proxy responds to pings even if the replica behind it has frozen. */
const progressBytes = 1024;
/** Less data delays no heartbeat. */
const bulkBytes = 4096;
/** After sending this much, a leader expects a delay before it has seen one, because it would lose its majority in the first round. */
const longEntriesBytes = 32 * 1024;
/** How long a transfer may pause, as it does after lost packets: before it has shown progress, and on a link that is known to be slow. */
const pauseLimitMs = { first: 1000, slow: 3000 } as const;
/** A link is slow if a heartbeat has waited for this much progress, and is taken to stay so for a while. */
const slowAfterMs = 300;
const slowForMs = 10_000;

export interface RoundsOptions {
  readonly clock: Pick<Clock, 'now'>;
  readonly patience: Patience;
  readonly electionTimeoutMs: number;
  readonly progressOf: (peer: ReplicaId) => Progress | undefined;
}

interface Transfer {
  /** The counters when this round began, and when the last round began in which the peer responded. All before that has arrived. */
  atRound: Progress;
  atResponse: Progress;
  latest: Progress;
  /** Election timeouts since that round in which bytes arrived, and those since the last of them. */
  activeTimeouts: number;
  idleTimeouts: number;
  slowLeftMs: number;
}

interface ConnectedPeer {
  readonly connectedMs: number;
  /** Election timeouts since its last heartbeat in which it owed a response. */
  silentTimeouts: number;
  hasResponded: boolean;
}

export class Rounds {
  readonly #peers = new Map<ReplicaId, ConnectedPeer>();
  readonly #transfers = new Map<ReplicaId, Transfer>();
  /** The start of each recent round, by its number in the election. */
  readonly #startsMs = new Map<number, number>();
  #round = 0;
  #elapsedTimeouts = 0;

  constructor(private readonly options: RoundsOptions) {
    this.#startsMs.set(this.#round, options.clock.now());
  }

  /** The longest round at present, in election timeouts. */
  get limitTimeouts(): number {
    const { patience, electionTimeoutMs } = this.options;
    return Math.floor(patience.extend(electionTimeoutMs) / electionTimeoutMs);
  }

  onConnected(peer: ReplicaId): void {
    this.#peers.set(peer, { connectedMs: this.options.clock.now(), silentTimeouts: 0, hasResponded: false });
  }

  onDisconnected(peer: ReplicaId): void {
    this.#peers.delete(peer);
    this.#transfers.delete(peer);
  }

  /** The round does not wait for a peer that is not asked. */
  onExcused(id: ReplicaId): void {
    const peer = this.#peers.get(id);
    if (peer !== undefined) peer.hasResponded = true;
  }

  isAwaiting(peer: ReplicaId): boolean {
    return this.#peers.get(peer)?.hasResponded === false;
  }

  /** A replica that may not vote sends no messages, and must not count as busy although its Hellos use the connection. */
  onMessage(peer: ReplicaId): void {
    const latest = this.#transfers.has(peer) ? undefined : this.options.progressOf(peer);
    if (latest === undefined) return;
    const counts = { activeTimeouts: 0, idleTimeouts: 0, slowLeftMs: 0 };
    this.#transfers.set(peer, { atRound: latest, atResponse: latest, latest, ...counts });
  }

  onHeartbeat(from: ReplicaId, round: number): void {
    const { clock, patience } = this.options;
    const peer = this.#peers.get(from);
    const startMs = this.#startsMs.get(round);
    if (peer === undefined) return;
    peer.silentTimeouts = 0;
    peer.hasResponded ||= round === this.#round;
    // A peer that connects during a round gets its request only then.
    if (startMs !== undefined) patience.observeDelay(clock.now() - Math.max(startMs, peer.connectedMs));
  }

  /** Counts a timeout. Returns whether the round ends, which `mayEndEarly` permits although a heartbeat is missing, and the busy peers. */
  tick(mayEndEarly: boolean, isLeader: boolean): { hasEnded: boolean; busy: ReplicaId[] } {
    const { limitTimeouts } = this;
    const peers = [...this.#peers.values()];
    const busy: ReplicaId[] = [];
    for (const [id, transfer] of this.#transfers) {
      this.#measure(id, transfer);
      if (this.isAwaiting(id) && this.#isBusy(transfer, isLeader)) busy.push(id);
    }
    this.#elapsedTimeouts += 1;
    // A peer that has responded is not asked again before the next round, however long this one waits for others.
    for (const peer of peers) if (!peer.hasResponded) peer.silentTimeouts += 1;
    const isAwaited = (peer: ConnectedPeer) => !peer.hasResponded && peer.silentTimeouts <= limitTimeouts;
    const goesOn = !mayEndEarly && this.#elapsedTimeouts < limitTimeouts && peers.some(isAwaited);
    if (goesOn) return { hasEnded: false, busy };
    for (const peer of peers) peer.hasResponded = false;
    for (const transfer of this.#transfers.values()) transfer.atRound = transfer.latest;
    this.#elapsedTimeouts = 0;
    this.#round += 1;
    this.#startsMs.set(this.#round, this.options.clock.now());
    this.#startsMs.delete(this.#round - measuredRounds);
    return { hasEnded: true, busy };
  }

  #measure(peer: ReplicaId, transfer: Transfer): void {
    const { progressOf, electionTimeoutMs } = this.options;
    const before = transfer.latest;
    transfer.latest = progressOf(peer) ?? before;
    const isActive = transfer.latest.deliveredBytes - before.deliveredBytes >= progressBytes;
    const isSlow = isActive && transfer.activeTimeouts * electionTimeoutMs >= slowAfterMs;
    const isAwaiting = this.isAwaiting(peer);
    transfer.slowLeftMs = isSlow ? slowForMs : transfer.slowLeftMs - electionTimeoutMs;
    transfer.idleTimeouts = isAwaiting && !isActive ? transfer.idleTimeouts + 1 : 0;
    transfer.activeTimeouts = isAwaiting ? transfer.activeTimeouts + Number(isActive) : 0;
    if (!isAwaiting) transfer.atResponse = transfer.atRound;
  }

  #isBusy(
    { latest, atResponse, activeTimeouts, idleTimeouts, slowLeftMs }: Transfer,
    isLeader: boolean,
  ): boolean {
    const idleMs = idleTimeouts * this.options.electionTimeoutMs;
    if (slowLeftMs > 0) return idleMs <= pauseLimitMs.slow;
    const sentBytes = latest.sentBytes - atResponse.sentBytes;
    if (sentBytes + latest.deliveredBytes - atResponse.deliveredBytes < bulkBytes) return false;
    // What arrived in one timeout can be the last bytes of a leader that has stopped, and its successor must not wait.
    const hasBegun =
      activeTimeouts > 1 || (isLeader && (activeTimeouts > 0 || sentBytes >= longEntriesBytes));
    return idleMs <= (hasBegun ? pauseLimitMs.first : 0);
  }
}
