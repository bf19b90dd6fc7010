import type { Ballot } from '../../replicated-log/ballot.js';
import type { Envelope } from '../../replicated-log/header.js';
import type { Slot } from '../../replicated-log/ids.js';
import type { Call } from '../../rpc/call.js';

/** The last vote of an acceptor. */
export interface Vote {
  readonly ballot: Ballot;
  readonly value: Uint8Array;
}

export interface Prepare {
  readonly slot: Slot;
  readonly ballot: Ballot;
}

/** The value that was voted for under `ballot` is decided. */
export interface Chosen {
  readonly slot: Slot;
  readonly ballot: Ballot;
}

export interface Accept {
  readonly slot: Slot;
  readonly ballot: Ballot;
  readonly value: Uint8Array;
  /** Prepare for another instance, sent in the same call. */
  readonly prepare?: Prepare;
  /** Decisions that were not sent yet. */
  readonly chosen?: readonly Chosen[];
  /** Lower instances, in which the sender requests a vote under the skip ballot (R33). */
  readonly skips?: readonly Slot[];
}

export interface Decide {
  readonly slot: Slot;
  readonly value: Uint8Array;
  /** Other instances, in which the skip is decided. */
  readonly skipped?: readonly Slot[];
}

/** Requests the decisions of slots `firstSlot` to `lastSlot`, inclusive. */
export interface Learn {
  readonly firstSlot: Slot;
  readonly lastSlot: Slot;
}

/**
 * The acceptor has promised a higher ballot. The reply carries that ballot, so that the proposer can exceed it at once.
 */
export interface Reject {
  readonly kind: 'reject';
  readonly highestPromised: Ballot;
}

export interface Decided {
  readonly kind: 'decided';
  readonly value: Uint8Array;
}

/** The acceptor has truncated the slot. Counts neither as a promise nor as a rejection (R3). */
export interface Compacted {
  readonly kind: 'compacted';
  readonly floor: Slot;
}

/**
 * Counts neither as a promise nor as a rejection: the disk is full (R15), or the replica may not vote on this slot now
 * (R6, R11).
 */
export interface Refused {
  readonly kind: 'refused';
  readonly reason: 'no-space' | 'not-voting';
}

export type PrepareReply =
  | { readonly kind: 'promise'; readonly vote: Vote | undefined }
  | Reject
  | Decided
  | Compacted
  | Refused;
export type AcceptReply = ({ readonly kind: 'accept-ok' } | Reject | Decided | Compacted | Refused) & {
  /** Reply to the Prepare that came with the request. */
  readonly prepared?: PrepareReply;
  /** The skips of the request that the acceptor has voted for. */
  readonly skipped?: readonly Slot[];
  /** The skips for whose votes the acceptor has no space, but whose slots it will never claim. */
  readonly yielded?: readonly Slot[];
};
export type DecideReply = { readonly kind: 'decide-ok' } | Compacted;

/** Decided slots in ascending order, as many as fit one page, and the sender's floor if the range starts below it. */
export interface LearnReply {
  readonly decided: readonly Decide[];
  readonly compacted: Compacted | undefined;
}

/** The highest slot voted for or decided, at least the last slot below the floor. Undefined if there is none (R7). */
export interface ReachReply {
  readonly highestAccepted: Slot | undefined;
}

/** A batch of the sender, which the receiver is asked to propose. */
export interface Submit {
  readonly value: Uint8Array;
}

/** The slot in which the batch is decided. Undefined if the receiver has given up. */
export interface SubmitReply {
  readonly slot: Slot | undefined;
}

/** RPC client for one peer. A rejected call means that the request or the reply was lost. */
export interface PaxosLink {
  readonly prepare: Call<Envelope<Prepare>, Envelope<PrepareReply>>;
  readonly accept: Call<Envelope<Accept>, Envelope<AcceptReply>>;
  readonly decide: Call<Envelope<Decide>, Envelope<DecideReply>>;
  readonly learn: Call<Envelope<Learn>, Envelope<LearnReply>>;
  readonly reach: Call<Envelope<undefined>, Envelope<ReachReply>>;
  readonly submit: Call<Envelope<Submit>, Envelope<SubmitReply>>;
}

/**
 * Records of the write-ahead log. Promises, votes and rounds are on disk before a message that depends on them leaves
 * (R2).
 */
export type PaxosRecord =
  | { readonly kind: 'promise'; readonly slot: Slot; readonly ballot: Ballot }
  | { readonly kind: 'vote'; readonly slot: Slot; readonly vote: Vote }
  | { readonly kind: 'decided'; readonly slot: Slot; readonly value: Uint8Array }
  /** Decided with the value of the local vote under this ballot, so that the value is not written twice. */
  | { readonly kind: 'decided-vote'; readonly slot: Slot; readonly ballot: Ballot }
  | { readonly kind: 'round'; readonly round: number }
  | { readonly kind: 'floor'; readonly floor: Slot };

/** Slots `first` to `last`, inclusive. */
export interface SlotRange {
  readonly first: Slot;
  readonly last: Slot;
}
