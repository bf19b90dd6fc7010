import type { Operation, Result, WriteResult } from '../../state/operation.js';

/** Result of an operation that was executed. */
export type Answer = Extract<Result, { kind: 'get' }> | Exclude<WriteResult, { kind: 'refused' }>;

/** How a call ended. Calls that certainly were not executed are not part of a history. */
export type CallEnd =
  | { readonly kind: 'answered'; readonly at: number; readonly answer: Answer }
  /**
   * The operation may take effect at any time after the call, or never. `gaveUpAt` is the time at which the client
   * stopped waiting, if it did; it is informational and does not affect the verdict.
   */
  | { readonly kind: 'unknown'; readonly gaveUpAt?: number | undefined };

/** One operation as its client observed it. */
export interface HistoryEntry {
  /** A client may have several calls in flight. The client does not affect the verdict. */
  readonly client: string;
  readonly operation: Operation;
  /** Times come from one monotonic clock. Operations that touch at one instant are concurrent. */
  readonly calledAt: number;
  readonly end: CallEnd;
}

/** Entries may be in any order. */
export type History = readonly HistoryEntry[];

/** An entry contradicts itself, or the text is not a valid history. */
export class HistoryError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'HistoryError';
  }
}

/** Describes an inconsistency within one entry; undefined if there is none. */
export function entryProblem({ operation, calledAt, end }: HistoryEntry): string | undefined {
  if (!Number.isFinite(calledAt)) return `calledAt is ${calledAt}; it must be a finite number`;
  const endedAt = end.kind === 'answered' ? end.at : (end.gaveUpAt ?? calledAt);
  if (!Number.isFinite(endedAt)) return `the end time is ${endedAt}; it must be a finite number`;
  if (endedAt < calledAt) return `the end time ${endedAt} is before the start time ${calledAt}`;
  if (end.kind === 'answered' && end.answer.kind !== operation.kind) {
    return `a ${operation.kind} cannot have the response of a ${end.answer.kind}`;
  }
  return undefined;
}
