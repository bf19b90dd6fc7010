import { readFile } from 'node:fs/promises';
import { z } from 'zod';
import * as check from '../../client/arguments.js';
import type { Comparison, Condition, Keys, Transaction } from '../../client/store/requests.js';
import { receiveLimitBytes } from '../../rpc/channel.js';
import { JsonError, parseJson } from '../../runtime/json-parser.js';
import { decodeText } from '../../runtime/text.js';
import { call, type ClientFlags } from '../client.js';
import { exitCodes, type ExitCode } from '../errors.js';
import { printJson, type Terminal } from '../terminal.js';
import { allKeys, entryToJson, unlessInterrupted } from './commands.js';
import { acceptedByClerk, checked } from './input-schema.js';
import { invalidInput, unreadable } from './input.js';
import { transactKeepingLeases } from './present-leases.js';

const KeysInput = acceptedByClerk<Keys>(check.keys, 'keys', check.rangeFields);
/** An empty text is usually a variable of a script that is not set. */
const DeletedKeysInput = KeysInput.refine(
  (keys) => typeof keys === 'string' || !Object.values(keys).includes(''),
  `an empty "prefix" or "from" would begin at the first key; all keys are ${JSON.stringify(allKeys)}`,
);
const ConditionInput = acceptedByClerk<Condition | Comparison>(
  check.condition,
  'condition',
  check.textConditionFields,
);
const StepInput = z.union(
  [
    z.strictObject({ put: z.string(), value: z.string() }),
    z.strictObject({ delete: DeletedKeysInput }),
    z.strictObject({ get: KeysInput }),
  ],
  'expected "put" with "value", or "delete", or "get"',
);
const TransactionInput = z.strictObject({
  if: z.array(ConditionInput).default([]),
  then: z.array(StepInput),
  else: z.array(StepInput).default([]),
});

/** @throws CommandFailure */
async function readTransaction(path: string, terminal: Terminal): Promise<Transaction> {
  try {
    const bytes = await (path === '-' ? terminal.readInput(receiveLimitBytes) : readFile(path));
    return checked(TransactionInput, parseJson(decodeText(bytes)));
  } catch (error) {
    if (!(error instanceof JsonError)) throw unreadable(path, error);
    throw invalidInput(`the transaction is invalid: ${error.message}`);
  }
}

/** Runs the transaction in a file, or for `-` on standard input. @throws CommandFailure */
export async function transactionCommand(
  path: string,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const transaction = await unlessInterrupted(readTransaction(path, terminal), terminal);
  const { results, ...outcome } = await call('txn', flags, terminal, (clerk, limits) =>
    transactKeepingLeases(transaction, clerk, limits),
  );
  const printed = results.map((result) =>
    result === undefined || typeof result === 'number'
      ? (result ?? null)
      : result.map((entry) => entryToJson(entry)),
  );
  printJson(terminal, { ...outcome, results: printed });
  return exitCodes.done;
}
