import type { Batch } from './batch.js';
import { limits } from './limits.js';
import type { CommandChecker } from './state-machine.js';
import { decodeBatch } from './wire.js';

/** Checks the value of a slot. @throws Error if it cannot be applied */
export type CheckValue = (value: Uint8Array) => void;

/** @throws Error if a batch has more bytes than a replica puts into one */
export function checkBatchSize({ number, commands, authors }: Batch): void {
  if (authors !== undefined && authors.length > limits.authorsBytes)
    throw new Error(`batch ${number} has ${authors.length} bytes of authors`);
  const bytes = commands.reduce((sum, command) => sum + command.length, 0);
  if (bytes > (commands.length === 1 ? limits.commandBytes : limits.batchBytes)) {
    throw new Error(`batch ${number} has ${bytes} bytes of commands`);
  }
}

/**
 * Returns the check for a log of batches. A replica applies every value that it has stored, again after each start, so a value
 * that cannot be applied must not be stored.
 */
export const batchCheck =
  (checker: CommandChecker): CheckValue =>
  (value) => {
    const batch = decodeBatch(value);
    checkBatchSize(batch);
    for (const command of batch.commands) checker.check(command);
  };
