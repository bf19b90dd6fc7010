/** Counts the values of `KVService` that wait for a slow client. A dropped one becomes an error after which the `Clerk` retries. */
import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { ReadExpired } from '../../runtime/table.js';
import { copiedValueLimitBytes } from '../../state/limits.js';
import type { Version } from '../../state/mvcc/version.js';
import { valueLengthOf } from '../../state/operation.js';
import type { ResultFrame } from '../../state/codec/pipeline-frame.js';
import { versionOfResult } from '../../state/texts/versioned-texts.js';
import type { Contents, WaitingResponses } from '../../state/reads/waiting-responses.js';
import type { HeldResult } from './pipeline.js';

type Outcome = HeldResult | Error;

const resultDropped = (): CallError =>
  new CallError({
    code: 'UNAVAILABLE',
    reason: 'OUTCOME_UNKNOWN',
    message: 'outcome unknown: the response has waited too long for its client',
  });

export const toKeyValueError = (error: unknown): unknown =>
  error instanceof ReadExpired ? resultDropped() : error;

/** A value in the state file takes no memory, and one from another group is counted by its hold. */
export function heapBytesOf(outcome: Outcome): number {
  if (outcome instanceof Error || 'hold' in outcome) return 0;
  return outcome.kind === 'get' && outcome.storedLength !== undefined ? 0 : valueLengthOf(outcome);
}

export function contentsOf(outcomes: readonly Outcome[]): Contents {
  const versions: Version[] = [];
  let copiedBytes = 0;
  for (const outcome of outcomes) {
    const version = versionOfResult(outcome);
    if (version === undefined) copiedBytes += heapBytesOf(outcome);
    else versions.push(version);
  }
  return { versions, copiedBytes };
}

export const isLongFrame = ({ results }: ResultFrame): boolean =>
  results.reduce((bytes, { outcome }) => bytes + heapBytesOf(outcome), 0) > copiedValueLimitBytes;

function withoutValues(frame: ResultFrame): ResultFrame {
  const error = resultDropped();
  const results = frame.results.map((result) =>
    heapBytesOf(result.outcome) === 0 ? result : { tag: result.tag, outcome: error },
  );
  return { ...frame, results };
}

/** Returns a function that takes the frame out of the pool. */
export function holdFrame(
  frame: ResultFrame,
  pool: WaitingResponses,
  signal: CancelSignal,
): () => ResultFrame {
  let held = frame;
  const contents = contentsOf(frame.results.map(({ outcome }) => outcome));
  const hold = pool.add(contents, () => (held = withoutValues(held)), signal);
  return () => {
    hold.release();
    return held;
  };
}
