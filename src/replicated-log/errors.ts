import { RequestFailure } from '../runtime/errors.js';

/** Why the outcome of a proposed command is unknown. */
export type OutcomeStage = 'proposed' | 'closed-while-proposed' | 'leadership-lost';

export type RefusalReason = 'queue-full' | 'command-too-large' | 'no-space';

/** Why a command or a read has no result. Clients react differently to each kind. */
export type LogFailure =
  /** Not executed. Another replica leads; `hint` is its address for clients, if known. */
  | { readonly kind: 'not-leader'; readonly hint: string | undefined; readonly detail?: string }
  /** Not executed. */
  | { readonly kind: 'refused'; readonly reason: RefusalReason; readonly detail: string }
  /** Not executed. The caller cancelled before the command was proposed. */
  | { readonly kind: 'cancelled' }
  /** The command may have executed, or may still execute. */
  | { readonly kind: 'outcome-unknown'; readonly stage: OutcomeStage }
  /** Not executed. This replica is closing. */
  | { readonly kind: 'closed' };

/** Answers writes while the disk is full (R15). */
export const noSpace: LogFailure = {
  kind: 'refused',
  reason: 'no-space',
  detail: 'the disk of this replica is full: writes are rejected until space is freed. Try another replica',
};

const describe = (failure: LogFailure): string => {
  switch (failure.kind) {
    case 'not-leader':
      return `${failure.detail ?? 'not the leader'}${failure.hint === undefined ? '' : `; try ${failure.hint}`}`;
    case 'refused':
      return failure.detail;
    case 'cancelled':
      return 'the caller cancelled before the command was proposed';
    case 'outcome-unknown':
      return failure.stage === 'leadership-lost'
        ? 'outcome unknown: this replica lost its leadership before the command was decided. A retry in the same session is safe'
        : 'outcome unknown: the command was proposed but is not known to be decided';
    case 'closed':
      return 'this replica is shutting down';
  }
};

/** Rejection of `ReplicatedLog.propose` and `readBarrier`. */
export class LogError extends RequestFailure {
  constructor(readonly failure: LogFailure) {
    super(describe(failure));
    this.name = 'LogError';
  }
}

/** A violated safety property. The replica must stop. */
export class InvariantViolation extends Error {
  constructor(message: string) {
    super(`invariant violated: ${message}`);
    this.name = 'InvariantViolation';
  }
}
