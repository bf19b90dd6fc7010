import type { CancelSignal } from '../runtime/cancellation.js';
import type { Caller } from './authors-wire.js';
import type { ReplicaId, Slot } from './ids.js';

/** Slots are undefined while the log is empty. */
export interface LogStatus {
  /** The lowest slot that some member may still need (R3). */
  readonly min: Slot;
  readonly max: Slot | undefined;
  readonly applied: Slot | undefined;
  /** The lowest slot that this replica still holds. */
  readonly floor: Slot;
  /** Slots in memory, and the bytes of their values. */
  readonly held: number;
  readonly heldBytes: number;
  readonly queuedCommands: number;
  readonly queuedBytes: number;
  /** Undecided slots in ascending order, at most 64. */
  readonly open: readonly OpenSlot[];
}

/**
 * Returns a command with up to 64 further bytes that hold for its whole batch. When a batch is formed, this is called for the first of its
 * commands that has a stamp, and for no other.
 */
export type Stamp = (command: Uint8Array) => Uint8Array;

export interface ProposedCommand {
  readonly command: Uint8Array;
  /** Ends the wait. A command that has left the queue may still execute. */
  readonly signal: CancelSignal;
  /**
   * How long a command that was sent to a leader waits for its outcome if that leader is lost. By default it waits only for an election,
   * which suits a caller that can retry at another replica.
   */
  readonly outcomeWaitMs?: number;
  readonly stamp?: Stamp | undefined;
  /** Default: this replica. */
  readonly caller?: Caller | undefined;
}

export interface OpenSlot {
  readonly slot: Slot;
  readonly promised: string;
  readonly accepted: string;
  readonly proposing: boolean;
}

/**
 * A log of commands that replicas agree on and apply to a state machine. The engines `paxos` and `omnipaxos` implement this
 * contract.
 */
export interface ReplicatedLog<Result> {
  /** Proposes a command and resolves with the result of its first apply. @throws LogError */
  propose(proposed: ProposedCommand): Promise<Result>;
  /** The highest slot that this replica has voted for or knows decided. `Hello` reports it to peers. */
  readonly lastSlot: Slot | undefined;
  /** The highest applied slot. */
  readonly applied: Slot | undefined;
  /**
   * Lets the slots up to `through` be decided without commands, as far as this replica can (R17). To be called again until they are.
   */
  fillThrough(through: Slot): void;
  /** Fetches missing decisions from a peer that has reported `lastSlot`. */
  catchUpWith(peer: ReplicaId, lastSlot: Slot): void;
  /**
   * Resolves when the local state contains every write that was answered before this call. A read in the same turn is
   * linearizable (R7).
   * @throws LogError
   */
  readBarrier(signal: CancelSignal): Promise<void>;
  /**
   * Drops every slot up to `through`. The slots must be applied and covered by a durable snapshot of the caller. Resolves
   * when the new floor is durable and the slots are dropped (R3, R5).
   */
  truncate(through: Slot): Promise<void>;
  /**
   * Continues from a durable snapshot of the slots up to `through`. Makes the floor above it durable; then, in one turn,
   * calls `install`, settles the commands that the snapshot covers, and applies the slots that follow (R12). Does nothing
   * if `through` is already applied.
   */
  installSnapshot(through: Slot, install: () => void): Promise<void>;
  /** The value of a slot that is applied, and decided in this log; undefined if it is truncated. */
  appliedValue(slot: Slot): Uint8Array | undefined;
  /**
   * Applies decided values that a peer has truncated, without adding them to this log (R24). Resolves when they are applied, or on
   * `close`. The log must not be truncated until `continueAfter`.
   * @param firstSlot at most the next one to apply
   */
  applyFetched(firstSlot: Slot, values: readonly Uint8Array[]): Promise<void>;
  /** As `installSnapshot`, for slots that are applied already, and covered by a durable snapshot of the caller. */
  continueAfter(through: Slot): Promise<void>;
  status(): LogStatus;
  close(): Promise<void>;
}
