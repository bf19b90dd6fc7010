import { z } from 'zod';
import * as check from '../../client/arguments.js';
import type { Comparison, Condition, Keys, Transaction } from '../../client/store/requests.js';
import { JsonError, jsonLimits, parseJson, type JsonNode } from '../../runtime/json-parser.js';
import { decodeText } from '../../runtime/text.js';
import { call, type ClientFlags } from '../client.js';
import { exitCodes, type ExitCode } from '../errors.js';
import { printJson, type Terminal } from '../terminal.js';
import { allKeys, entryToJson, unlessInterrupted } from './commands.js';
import { acceptedByClerk, checked } from './input-schema.js';
import { invalidInput, openInput, readWhole } from './input.js';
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
  if: z.array(z.unknown()).optional(),
  then: z.array(z.unknown()),
  else: z.array(z.unknown()).optional(),
});

/** Checks one element at a time, because a schema of the whole list would gather all its mistakes in memory. @throws JsonError */
function checkedList<Value>(schema: z.ZodType<Value>, root: JsonNode, field: string): Value[] {
  const elements = root.children?.get(field)?.children ?? [];
  return Array.from(elements, ([index, element]) => checked(schema, element, [field, index]));
}

/** @throws CommandFailure */
async function readTransaction(path: string, terminal: Terminal): Promise<Transaction> {
  const bytes = await readWhole(path, openInput(path, terminal));
  try {
    const root = parseJson(decodeText(bytes), jsonLimits);
    checked(TransactionInput, root);
    return {
      if: checkedList(ConditionInput, root, 'if'),
      then: checkedList(StepInput, root, 'then'),
      else: checkedList(StepInput, root, 'else'),
    };
  } catch (error) {
    throw error instanceof JsonError ? invalidInput(`the transaction is invalid: ${error.message}`) : error;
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
