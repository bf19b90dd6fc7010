import type { Incarnation, ReplicaId, Slot } from './ids.js';
import type { LogPosition } from './log-position.js';
import type { TruncationWatermark } from './truncation-watermarks.js';

/** What the registry knows about a peer. */
export interface PeerRecord {
  incarnation: Incarnation | undefined;
  isRecorded: boolean;
  log: LogPosition;
  /** From messages that name a later start than `log`, until the next answer to a Hello confirms or refutes it. Never stored. */
  claimedLog: LogPosition;
  lastContactMs: number | undefined;
  /** When the peer last answered a Hello of this replica. */
  lastAnswerMs: number | undefined;
  /** The peer has answered the last Hello. */
  isReached: boolean;
  epoch: number;
  decidedThrough: Slot | undefined;
  behindSlots: number | undefined;
  isHandshakeComplete: boolean;
  refusal: string;
  /** The peer refused the last call that it answered. It does not vote for this replica either. */
  refusesCalls: boolean;
}

/** The incarnation of a peer (R11) and its log position, as stored on disk. */
export interface RecordedPeer {
  readonly replica: ReplicaId;
  readonly incarnation: Incarnation;
  readonly log: LogPosition;
}

/** Facts about the peers that were on disk at the start. */
export interface RecordedPeers {
  readonly peers: readonly RecordedPeer[];
  readonly watermarks: readonly TruncationWatermark[];
}

export interface PeerInfo {
  readonly incarnation: Incarnation | undefined;
  readonly lastContactMsAgo: number | undefined;
  /** The epoch of the next slot that the peer applies. */
  readonly epoch: number;
  /** The peer holds the decisions of every slot up to this one. */
  readonly decidedThrough: Slot | undefined;
  /** How many slots it had not decided that were decided here, at the last Hello. */
  readonly behindSlots: number | undefined;
  readonly isHandshakeComplete: boolean;
  /** Reason of the last refusal, by either side; empty after an accepted message. */
  readonly refusal: string;
}
