import { keyLimitBytes, valueLimitBytes } from './limits.js';
import type { KeyValueStateOptions } from './machine-options.js';
import { ruleOf } from './parts/all.js';
import { operationProblem, sessionProblem, requestIdProblem } from './validate.js';
import { stateVersionOf } from './versions.js';
import { storeOperationProblem } from './writes/checks.js';
import { textsOf, decodeEntry, type TextWrite, type Write } from './writes/entry.js';

function textProblem(write: TextWrite): string | undefined {
  const { key, value } = write;
  // The limits apply to the text, in which an invalid byte becomes three.
  const isShort = 3 * key.length <= keyLimitBytes && 3 * value.length <= valueLimitBytes;
  return isShort && key.length > 0 ? undefined : operationProblem(textsOf(write));
}

function writeProblem(
  { batchSession, session, operation, requestId }: Write,
  options: KeyValueStateOptions,
): string | undefined {
  const { sequenceWindow } = options.sessionParameters;
  const { maximumStateVersion } = options;
  if (
    session === undefined &&
    maximumStateVersion !== undefined &&
    !stateVersionOf(maximumStateVersion).numbersBatches
  )
    return 'the write has no session';
  return (
    (operation.kind === 'text' ? textProblem(operation) : storeOperationProblem(operation)) ??
    (session && sessionProblem(session, sequenceWindow)) ??
    (batchSession && sessionProblem(batchSession, sequenceWindow)) ??
    (requestId && requestIdProblem(requestId))
  );
}

/**
 * Describes why a replica must not put a command into its log; undefined if it may. Servers propose only commands without a
 * problem, and every command without one can be applied.
 * @throws Error if the bytes are not a command
 */
export function commandProblem(bytes: Uint8Array, options: KeyValueStateOptions): string | undefined {
  const entry = decodeEntry(bytes, true);
  return entry.kind === 'write'
    ? writeProblem(entry, options)
    : ruleOf(entry.command.kind).problem?.(entry.command, options);
}
