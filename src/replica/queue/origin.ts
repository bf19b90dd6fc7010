import type { CancelSignal } from '../../runtime/cancellation.js';

/** The flow control by which a client can be kept from sending further writes. Neither method delivers a request. */
export interface Inflow {
  pause(): void;
  resume(): void;
}

/** Where a request comes from. */
export interface Origin {
  readonly signal: CancelSignal;
  /** The cluster that the client uses. Default: any. */
  readonly clusterId?: string | undefined;
  /** Users take turns. The name is empty without access control. Default: the replica itself, which has turns of its own. */
  readonly user?: string | undefined;
  /** The connections of a user take turns. Default: the signal. */
  readonly client?: object;
  readonly inflow?: Inflow | undefined;
  /** Called when a write has to wait for the rate of a prefix. */
  readonly onHeld?: (prefix: string) => void;
  readonly deadline?: { readonly timeoutMs: number | undefined; readonly remainingMs: number } | undefined;
  /** Whether a request waits up to 7 s for a leader. Default: it is rejected as not executed. */
  readonly waitsForLeader?: boolean;
  /** Whether a write that was sent to a lost leader waits up to 7 s for its outcome. Default: only for an election. */
  readonly waitsForOutcome?: boolean;
}
