/**
 * Heartbeats wait behind entries on their stream, and on a slow link one entry can take many rounds. An election or a new synchronization
 * would only send it again. A peer whose heartbeat is missing therefore counts as alive while its connection is making progress.
 */
import type { ReplicaId } from '../../replicated-log/ids.js';
import type { Progress } from '../../rpc/call.js';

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

interface Link {
  /** The counters when this round began. */
  atRound: Progress;
  /** The same for the last round in which the peer responded. Everything before that has arrived. */
  atResponse: Progress;
  latest: Progress;
  /** Election timeouts since that round in which bytes arrived, and those since the last of them. */
  activeTimeouts: number;
  silentTimeouts: number;
  slowLeftMs: number;
}

export class BusyLinks {
  readonly #links = new Map<ReplicaId, Link>();

  constructor(
    private readonly progressOf: (peer: ReplicaId) => Progress | undefined,
    private readonly electionTimeoutMs: number,
  ) {}

  /** A replica that may not vote sends no messages, and must not count although its Hellos use the connection. */
  onMessage(peer: ReplicaId): void {
    const latest = this.#links.has(peer) ? undefined : this.progressOf(peer);
    if (latest !== undefined)
      this.#links.set(peer, {
        atRound: latest,
        atResponse: latest,
        latest,
        activeTimeouts: 0,
        silentTimeouts: 0,
        slowLeftMs: 0,
      });
  }

  onDisconnected(peer: ReplicaId): void {
    this.#links.delete(peer);
  }

  /** Counts an election timeout, and returns the peers whose heartbeat is missing because their link is busy. */
  tick(owesHeartbeat: (peer: ReplicaId) => boolean, isLeader: boolean): ReplicaId[] {
    const busy: ReplicaId[] = [];
    for (const [peer, link] of this.#links) {
      const before = link.latest;
      link.latest = this.progressOf(peer) ?? before;
      const isActive = link.latest.deliveredBytes - before.deliveredBytes >= progressBytes;
      link.silentTimeouts = isActive ? 0 : link.silentTimeouts + 1;
      const isSlow = isActive && link.activeTimeouts * this.electionTimeoutMs >= slowAfterMs;
      link.slowLeftMs = isSlow ? slowForMs : link.slowLeftMs - this.electionTimeoutMs;
      link.activeTimeouts += Number(isActive);
      if (!owesHeartbeat(peer)) {
        link.atResponse = link.atRound;
        link.activeTimeouts = 0;
        link.silentTimeouts = 0;
      } else if (this.#isBusy(link, isLeader)) busy.push(peer);
    }
    return busy;
  }

  onRoundStart(): void {
    for (const link of this.#links.values()) link.atRound = link.latest;
  }

  #isBusy(
    { latest, atResponse, activeTimeouts, silentTimeouts, slowLeftMs }: Link,
    isLeader: boolean,
  ): boolean {
    const silentMs = silentTimeouts * this.electionTimeoutMs;
    if (slowLeftMs > 0) return silentMs <= pauseLimitMs.slow;
    const sentBytes = latest.sentBytes - atResponse.sentBytes;
    if (sentBytes + latest.deliveredBytes - atResponse.deliveredBytes < bulkBytes) return false;
    // What arrived in one timeout can be the last bytes of a leader that has stopped, and its successor must not wait.
    const hasBegun =
      activeTimeouts > 1 || (isLeader && (activeTimeouts > 0 || sentBytes >= longEntriesBytes));
    return silentMs <= (hasBegun ? pauseLimitMs.first : 0);
  }
}
