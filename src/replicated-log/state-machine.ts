import type { SliceBudget, Sliced, Steps } from '../runtime/time-slices.js';
import type { BatchSource } from './batch.js';
import type { Slot } from './ids.js';

/** The results of a slot, or the work that produces them. */
export type SlotWork<Result> = Result[] | Sliced<Result[]>;

/** Deterministic: the same commands in the same order produce the same state and the same results. */
export interface StateMachine<Result> {
  /**
   * Applies the commands of one slot in order and returns a result for each. Only the apply loop calls this method, once
   * per slot and in slot order. Returns no result if the batch must not run, because it is a copy or was overtaken (R9).
   */
  apply(slot: Slot, commands: readonly Uint8Array[], source?: BatchSource): Result[];
  /**
   * As `apply`, but returns the work instead of the results if the slot needs more than one slice. Until that work ends, no reader sees
   * a part of a command. Work that is given up leaves a state that only a snapshot can continue.
   */
  applyInSlices?(
    slot: Slot,
    commands: readonly Uint8Array[],
    budget: SliceBudget,
    source?: BatchSource,
  ): SlotWork<Result>;
  /** If applying these commands is likely to wait for the disk, returns a promise after which it will not. Changes nothing, and never rejects. */
  prefetch?(commands: readonly Uint8Array[]): Promise<unknown> | undefined;
  /** Whether the next slot must wait until earlier changes are on disk. @param isLong the slot needs more than one slice */
  isCongested?: (isLong: boolean) => boolean;
  /** For the replay, during which nothing else commits: writes the changes to disk if they fill the memory, or returns undefined. */
  makeRoom?: () => Promise<void> | undefined;
  /**
   * Returns the recorded result of a command that has already executed. Answers commands that were in flight when a
   * snapshot replaced the state (R12).
   */
  recordedResult(command: Uint8Array): Result | undefined;
}

/** Checks commands that come from other replicas before they are stored. */
export interface CommandChecker {
  /** @throws Error if the command cannot be applied */
  check(command: Uint8Array): void;
}

/** An immutable copy of the state after one slot. */
export interface StateSnapshot {
  /** The last applied slot; undefined for the initial state. */
  readonly through: Slot | undefined;
  /** Equal states have equal digests, on every replica. */
  readonly digest: Uint8Array;
  /**
   * The serialized state in chunks of at most 256 KiB; every call returns the same chunks. Each chunk is produced on
   * demand within a few milliseconds, so that callers can yield to the event loop between chunks.
   * @throws Error at the last chunk if the written state does not have `digest` (R13)
   */
  chunks(): Iterable<Uint8Array>;
  readonly isOnDisk?: boolean;
  /** As `chunks`, for a state on disk, where the search for the next chunk can be long. */
  steps?(): Steps<Uint8Array>;
  /** Keeps a snapshot of a state on disk readable for a while, as reading it does. */
  hold?(): void;
  /** If the next steps would wait for the disk, returns a promise after which they will not. */
  takeLoad?(): Promise<void> | undefined;
}

/** Builds a state from snapshot chunks. The current state keeps serving until `install`. */
export interface SnapshotBuilder {
  /** Reads the next chunk. @throws Error if the chunk is invalid */
  take(chunk: Uint8Array): void;
  /** @throws Error if the snapshot is incomplete or its digest does not match */
  finish(): { readonly through: Slot | undefined; readonly digest: Uint8Array };
  /** Replaces the current state in this turn. Requires a successful `finish`. */
  install(): void;
}

/** A state machine that writes and reads snapshots. */
export interface Snapshotable {
  /** Size of the earlier changes that a snapshot would contain. Default: 0. */
  readonly historyBytes?: number;
  snapshot(): StateSnapshot;
  builder(): SnapshotBuilder;
}
