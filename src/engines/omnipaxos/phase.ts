import type { Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { AcceptSync, Promised } from './messages.js';

/** Ticks after which a follower considers an expected message lost. */
export const followerTimeoutTicks = 5;

/** Timeout of a leader for an answer of a follower, in ticks. */
export interface AckTimeout {
  /** The full duration. Doubles after each expiry, since the answer may depend on a slow disk. */
  readonly totalTicks: number;
  remainingTicks: number;
}

const initialTicks = 2;
const maxTicks = 16;

export const initialAckTimeout = (): AckTimeout => ({
  totalTicks: initialTicks,
  remainingTicks: initialTicks,
});

export const restarted = ({ totalTicks }: AckTimeout): AckTimeout => ({
  totalTicks,
  remainingTicks: totalTicks,
});

/** The next timeout after an expiry. */
export const backedOff = ({ totalTicks }: AckTimeout): AckTimeout =>
  restarted({ totalTicks: Math.min(2 * totalTicks, maxTicks), remainingTicks: 0 });

/** Not synchronized with any leader; waits for a Prepare. */
export interface Recovering {
  readonly kind: 'recovering';
  /** Ticks until the next request for a Prepare. */
  readonly retryInTicks: number;
}

/** Has promised and waits for the leader's log. */
export interface AwaitingSync {
  readonly kind: 'promised';
  readonly ballot: Ballot;
  readonly sync: number;
  /** The pages received so far. */
  readonly pages: readonly AcceptSync[];
  /** Ticks until the leader's log is considered lost. */
  readonly timeoutTicks: number;
}

/** The log is a prefix of the leader's log. */
export interface Following {
  readonly kind: 'following';
  readonly ballot: Ballot;
  readonly sync: number;
  /** Number of the last message received. */
  readonly counter: number;
}

/** A candidate that collects promises. */
export interface Preparing {
  readonly kind: 'preparing';
  readonly ballot: Ballot;
  /** Whether the own promise is on disk. The candidate sends Prepare only then. */
  readonly isPromiseDurable: boolean;
  readonly followers: Map<ReplicaId, Follower>;
}

/** A leader whose log contains every entry that may have been decided earlier. */
export interface Leading {
  readonly kind: 'leading';
  readonly ballot: Ballot;
  /** The adopted log: the ballot under which it was accepted, and its end. */
  readonly adopted: { readonly accepted: Ballot | undefined; readonly end: Slot };
  readonly followers: Map<ReplicaId, Follower>;
  /** How much of the log each member, including this one, has persisted under this ballot. */
  readonly acceptedEnds: Map<ReplicaId, Slot>;
  /** How much of its own vote this leader has reported to each follower, in any session, unless that has dropped it (R28). */
  readonly reportedEnds: Map<ReplicaId, Slot>;
}

export type Phase = Recovering | AwaitingSync | Following | Preparing | Leading;

/** A leader's view of one follower. */
export type Follower =
  /** Receives nothing: there is no session, or the own promise is not on disk yet. */
  | { readonly kind: 'idle' }
  /** Was sent Prepare; its promise arrives in pages. */
  | {
      readonly kind: 'prepare-sent';
      readonly sync: number;
      readonly pages: readonly Promised[];
      readonly timeout: AckTimeout;
    }
  /** Has promised, while the candidate still collects promises. `promise` is the last page. */
  | {
      readonly kind: 'promised';
      readonly sync: number;
      readonly promise: Promised;
      readonly timeout: AckTimeout;
      readonly first: Slot;
      readonly values: readonly Uint8Array[];
    }
  /** Receives the log page by page. */
  | {
      readonly kind: 'syncing';
      readonly sync: number;
      readonly page: number;
      readonly next: Slot;
      readonly timeout: AckTimeout;
    }
  | {
      readonly kind: 'synced';
      readonly sync: number;
      counter: number;
      sentEnd: Slot;
      sentDecidedEnd: Slot;
      sentVotedEnd: Slot;
      timeout: AckTimeout;
    }
  /** Fetches a snapshot, and then requests a Prepare. */
  | { readonly kind: 'needs-snapshot' }
  /** Has promised a higher ballot. */
  | { readonly kind: 'refused'; readonly promised: Ballot };
