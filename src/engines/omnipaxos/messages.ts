import type { Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { Quality } from './judge/rules.js';

/**
 * Requests a heartbeat, once per round. A leader includes the number of its last message in this session, so that the
 * follower detects a loss even if nothing follows. A follower includes the last number that it has received, if its
 * leader responded in the round before.
 */
export interface HeartbeatRequest {
  readonly kind: 'heartbeat-request';
  readonly round: number;
  readonly sent: { readonly sync: number; readonly counter: number } | undefined;
}

/**
 * Replies to a heartbeat request of the same round. Does not name the leader that the sender follows, because receivers
 * must not adopt it.
 */
export interface Heartbeat {
  readonly kind: 'heartbeat';
  readonly round: number;
  /** The sender's own ballot; undefined until it has led. */
  readonly ballot: Ballot | undefined;
  /** Whether the sender could lead: it was connected to a majority in its last round and can vote. */
  readonly candidate: boolean;
  /** Whether the leader that the sender follows responded in its last round. */
  readonly led: boolean;
}

/** Measures the round trip to a voter. */
export interface Probe {
  readonly kind: 'probe';
  readonly number: number;
  /** Tests how much the link can carry. */
  readonly padding?: Uint8Array;
}

/** What delays a member: its own work, a lack of CPU time, or something outside its process. */
export type SlowCause = 'load' | 'cpu' | 'network';

/** What the probes of a voter have shown in the last seconds. */
export interface DelayReport {
  readonly slow: readonly ReplicaId[];
  readonly prompt: readonly ReplicaId[];
  /** The likely cause, in case others find this voter slow. */
  readonly cause: SlowCause;
}

export interface ProbeReply {
  readonly kind: 'probe-reply';
  readonly number: number;
  /** Whether the sender leads, or follows a live leader that has not fallen silent. */
  readonly hearsLeader: boolean;
  /** Of the sender's own links. Default: steady. */
  readonly quality?: Quality;
  readonly report: DelayReport;
  /** Responds to padding, and tests the other direction. */
  readonly padding?: Uint8Array;
}

/** Requests a promise. Sent again with a higher `sync` whenever a follower must be synchronized again. */
export interface Prepare {
  readonly kind: 'prepare';
  readonly ballot: Ballot;
  /** Numbers the Prepares of a leader to one follower. Repeated in all messages until the follower is synchronized. */
  readonly sync: number;
  /** The ballot under which the leader's log was last accepted. */
  readonly accepted: Ballot | undefined;
  /** The first slot without an entry in the leader's log. */
  readonly acceptedEnd: Slot;
  /** The first slot that is not decided at the leader. */
  readonly decidedEnd: Slot;
}

/**
 * Promises to accept nothing under a lower ballot. Carries the state of the sender's log and the entries that the
 * leader lacks. The sender decides nothing more with the votes that the leader has reported before this `sync` (R28).
 */
export interface Promised {
  readonly kind: 'promise';
  readonly ballot: Ballot;
  readonly sync: number;
  readonly accepted: Ballot | undefined;
  readonly acceptedEnd: Slot;
  readonly decidedEnd: Slot;
  /** The sender's lowest retained slot. */
  readonly floor: Slot;
  /** False if damage may have removed entries. Such a log is synchronized but never adopted. */
  readonly isIntact: boolean;
  /** Number of this page, which has the consecutive values from `first` on. */
  readonly page: number;
  readonly first: Slot;
  readonly values: readonly Uint8Array[];
  readonly last: boolean;
}

/** Synchronizes a follower: replaces its log from the `first` slot of the first page on. */
export interface AcceptSync {
  readonly kind: 'accept-sync';
  readonly ballot: Ballot;
  readonly sync: number;
  readonly page: number;
  readonly first: Slot;
  readonly values: readonly Uint8Array[];
  /** The follower applies all pages at once when the last one arrives. */
  readonly last: boolean;
  readonly decidedEnd: Slot;
}

/** Acknowledges a page of AcceptSync and requests the next. */
export interface PageReceived {
  readonly kind: 'page-received';
  readonly ballot: Ballot;
  readonly sync: number;
  readonly page: number;
}

/** Appends entries to a follower's log and carries the decided index. May have no entries. */
export interface AcceptDecide {
  readonly kind: 'accept-decide';
  readonly ballot: Ballot;
  readonly sync: number;
  /** Counts from 1 after each AcceptSync, to detect lost messages. */
  readonly counter: number;
  readonly first: Slot;
  readonly values: readonly Uint8Array[];
  readonly decidedEnd: Slot;
  /** The leader has persisted its log below this slot, so the receiver's own vote completes a majority (R28). */
  readonly votedEnd?: Slot;
}

/** The sender has persisted its log below `acceptedEnd` under this ballot. */
export interface Accepted {
  readonly kind: 'accepted';
  readonly ballot: Ballot;
  readonly acceptedEnd: Slot;
}

/** The sender has promised a higher ballot. */
export interface NotAccepted {
  readonly kind: 'not-accepted';
  readonly promised: Ballot;
}

/** Requests a Prepare after a lost message. Only a leader replies. */
export interface PrepareRequest {
  readonly kind: 'prepare-request';
  readonly promised: Ballot | undefined;
}

/**
 * The leader has truncated entries below `floor` that the follower lacks. The follower fetches a snapshot and then
 * requests a Prepare.
 */
export interface Compacted {
  readonly kind: 'compacted';
  readonly ballot: Ballot;
  readonly floor: Slot;
}

/**
 * Asks whether the ballot is still the receiver's promise. Like a ReadIndex heartbeat in Raft, confirms the leadership
 * for a read (R7).
 */
export interface Confirm {
  readonly kind: 'confirm';
  readonly ballot: Ballot;
  readonly number: number;
  /** Asks for `durableEnd`. */
  readonly asksVote?: true;
}

/** The ballot was the sender's promise when this message was sent. */
export interface Confirmed {
  readonly kind: 'confirmed';
  readonly ballot: Ballot;
  readonly number: number;
  /** The sender has never had a durable vote under this ballot from this slot on (R28). Absent if its log is damaged. */
  readonly durableEnd?: Slot;
}

export type SequencePaxosMessage =
  | Prepare
  | Promised
  | AcceptSync
  | PageReceived
  | AcceptDecide
  | Accepted
  | NotAccepted
  | PrepareRequest
  | Compacted
  | Confirm
  | Confirmed;

/** Asks the leader to append a batch of the sender. Repeated until a leader has answered. */
export interface Submit {
  readonly kind: 'submit';
  /** The number of the batch. */
  readonly number: number;
  /** The encoded batch. */
  readonly value: Uint8Array;
}

/** The leader has appended the batch to its log under this ballot. */
export interface Submitted {
  readonly kind: 'submitted';
  readonly ballot: Ballot;
  readonly number: number;
}

/** Asks the leader up to which slot a read at the sender must wait (R7). */
export interface ReadIndexRequest {
  readonly kind: 'read-index-request';
  readonly number: number;
  /** The promise of the sender after its reads arrived. */
  readonly promised?: Ballot | undefined;
}

/** Every write that was answered before request `number` is in a slot below `end`. */
export interface ReadIndex {
  readonly kind: 'read-index';
  readonly number: number;
  readonly end: Slot;
}

/** Messages on behalf of clients. Agreement does not depend on them, and a lost one is repeated. */
export type ClientMessage = Submit | Submitted | ReadIndexRequest | ReadIndex;

/** All messages between replicas of this engine. */
export type Message =
  | HeartbeatRequest
  | Heartbeat
  | Probe
  | ProbeReply
  | SequencePaxosMessage
  | ClientMessage;

export interface AddressedMessage {
  readonly kind: 'send';
  readonly to: ReplicaId;
  readonly message: Message;
}

/** Reports to the core that its own records are on disk. The local promise and votes count only then (R2). */
export type LocalAck =
  | { readonly kind: 'local-promise'; readonly ballot: Ballot }
  | { readonly kind: 'local-accepted'; readonly ballot: Ballot; readonly acceptedEnd: Slot };

export type Outgoing = AddressedMessage | LocalAck;

/** Records of the write-ahead log. */
export type OmnipaxosRecord =
  | { readonly kind: 'promise'; readonly ballot: Ballot }
  /** Removes the entries from `from` on. The log is accepted under `ballot`. */
  | { readonly kind: 'truncate'; readonly from: Slot; readonly ballot: Ballot }
  | { readonly kind: 'entry'; readonly slot: Slot; readonly ballot: Ballot; readonly value: Uint8Array }
  | { readonly kind: 'decided'; readonly decidedEnd: Slot }
  /** The log was last accepted under `ballot`. Re-logged before segments are deleted. */
  | { readonly kind: 'accepted-ballot'; readonly ballot: Ballot }
  | { readonly kind: 'floor'; readonly floor: Slot };
