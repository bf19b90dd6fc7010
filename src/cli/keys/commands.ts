import { open, readFile } from 'node:fs/promises';
import { z } from 'zod';
import type { Change, Entry, Keys, Step, Transaction } from '../../client/store.js';
import { receiveLimitBytes } from '../../rpc/channel.js';
import { errorMessage } from '../../runtime/errors.js';
import { printable } from '../../runtime/printable.js';
import { call, type ClientFlags } from '../client.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { printJson, printResult, whenAborted, type Terminal } from '../terminal.js';

export interface GetFlags extends ClientFlags {
  readonly raw?: boolean;
}

export interface PutFlags extends ClientFlags {
  readonly lease?: string;
}

/** @throws CommandFailure */
export async function getCommand(key: string, flags: GetFlags, terminal: Terminal): Promise<ExitCode> {
  const value = await call('get', flags, terminal, (clerk, limits) => clerk.find(key, limits));
  if (value === undefined) {
    if (flags.json) printJson(terminal, { found: false });
    else terminal.note('key not found');
    return exitCodes.keyMissing;
  }
  return printResult(terminal, flags, { found: true, value }, flags.raw ? value : `${value}\n`);
}

/** Returns the action of `put` or `append`, which throws CommandFailure. */
export const writeCommand =
  (command: 'put' | 'append') =>
  async (key: string, value: string, flags: PutFlags, terminal: Terminal): Promise<ExitCode> => {
    const text = await readValue(value, terminal);
    const { lease: leaseId } = flags;
    await call(command, flags, terminal, async (clerk, limits) => {
      if (leaseId === undefined) await clerk[command](key, text, limits);
      else await clerk.transaction({ then: [{ put: key, value: text, leaseId }] }, limits);
    });
    return printResult(terminal, flags, {});
  };

/** @throws CommandFailure */
export async function putHashCommand(
  key: string,
  value: string,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const text = await readValue(value, terminal);
  const previousValue = await call('puthash', flags, terminal, (clerk, limits) =>
    clerk.putHash(key, text, limits),
  );
  return printResult(terminal, flags, { previousValue }, `${previousValue}\n`);
}

/** Returns the argument, or standard input for `-`. @throws CommandFailure */
async function readValue(argument: string, terminal: Terminal): Promise<string> {
  if (argument !== '-') return argument;
  const interrupted = whenAborted(terminal.interrupted).then(() => {
    throw new CommandFailure({
      kind: 'interrupted',
      message: 'interrupted; nothing was written',
      outcome: 'not-executed',
    });
  });
  const bytes = await Promise.race([readInput(terminal), interrupted]);
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    throw invalidInput('the value on standard input is not valid UTF-8');
  }
}

/** Reads up to the size of a gRPC message. The store checks the limit of a value, and reports it. */
async function readInput(terminal: Terminal): Promise<Uint8Array> {
  try {
    return await terminal.readInput(receiveLimitBytes);
  } catch (error) {
    throw error instanceof RangeError ? invalidInput(error.message) : error;
  }
}

const invalidInput = (message: string): CommandFailure =>
  new CommandFailure({ kind: 'invalid', message, outcome: 'not-executed' });

export interface KeysFlags extends ClientFlags {
  readonly prefix?: boolean;
}

export interface ListFlags extends ClientFlags {
  readonly values?: boolean;
}

export interface WatchFlags extends KeysFlags {
  readonly fromRevision?: number;
}

const keysOf = (key: string, { prefix }: KeysFlags): Keys => (prefix ? { prefix: key } : key);

/** The value as text, or else in base64. */
function valueOf(entry: Entry): { readonly value: string } | { readonly base64: string } {
  try {
    return { value: entry.value };
  } catch {
    return { base64: Buffer.from(entry.bytes).toString('base64') };
  }
}

const textOf = ({ bytes }: Entry): string => printable(Buffer.from(bytes).toString());

/** @throws CommandFailure */
export async function deleteCommand(key: string, flags: KeysFlags, terminal: Terminal): Promise<ExitCode> {
  const deleted = await call('del', flags, terminal, (clerk, limits) =>
    clerk.delete(keysOf(key, flags), limits),
  );
  return printResult(terminal, flags, { deleted }, `${deleted}\n`);
}

/** @throws CommandFailure */
export async function listCommand(prefix: string, flags: ListFlags, terminal: Terminal): Promise<ExitCode> {
  const { json, values } = flags;
  await call('list', flags, terminal, async (clerk, limits) => {
    const listed = clerk.list({ prefix }, { ...limits, keysOnly: !values });
    const entries: object[] = [];
    for await (const entry of listed) {
      const { key, revision } = entry;
      if (json) entries.push({ key, revision, ...(values && valueOf(entry)) });
      else terminal.out(`${printable(key)}${values ? `\t${textOf(entry)}` : ''}\n`);
    }
    if (json) printJson(terminal, { entries });
  });
  return exitCodes.done;
}

const changeToJson = (change: Change): object =>
  change.kind === 'put'
    ? { kind: 'put', key: change.entry.key, revision: change.entry.revision, ...valueOf(change.entry) }
    : { kind: 'delete', key: change.key, revision: change.revision };

const describeChange = (change: Change): string =>
  change.kind === 'put'
    ? `put ${printable(change.entry.key)}\t${textOf(change.entry)}\n`
    : `delete ${printable(change.key)}\n`;

/** Runs until it is interrupted. @throws CommandFailure */
export async function watchCommand(key: string, flags: WatchFlags, terminal: Terminal): Promise<ExitCode> {
  const { fromRevision, json } = flags;
  await call('watch', flags, terminal, async (clerk) => {
    const from = fromRevision === undefined ? {} : { fromRevision };
    for await (const change of await clerk.watch(keysOf(key, flags), {
      ...from,
      signal: terminal.interrupted,
    })) {
      if (json) printJson(terminal, changeToJson(change));
      else terminal.out(describeChange(change));
    }
  });
  return exitCodes.done;
}

const KeysInput = z.union([
  z.string(),
  z.strictObject({ prefix: z.string() }),
  z.strictObject({ from: z.string(), to: z.string() }),
]);
const ConditionInput = z.union([
  z.strictObject({ key: z.string(), exists: z.boolean() }),
  z.strictObject({ key: z.string(), value: z.string() }),
  z.strictObject({ key: z.string(), revision: z.int() }),
]);
const StepInput = z.union([
  z.strictObject({ put: z.string(), value: z.string() }),
  z.strictObject({ delete: KeysInput }),
  z.strictObject({ get: KeysInput }),
]);
const TransactionInput = z.strictObject({
  if: z.array(ConditionInput).default([]),
  then: z.array(StepInput),
  else: z.array(StepInput).default([]),
});

function parseJson<Value>(schema: z.ZodType<Value>, text: string, what: string): Value {
  try {
    return schema.parse(JSON.parse(text));
  } catch (error) {
    const problem = error instanceof z.ZodError ? z.prettifyError(error) : errorMessage(error);
    throw invalidInput(`${what} is invalid: ${problem.replaceAll(/\s*\n\s*/g, ' ')}`);
  }
}

const unreadable =
  (path: string) =>
  (error: unknown): never => {
    throw invalidInput(`${path} cannot be read: ${errorMessage(error)}`);
  };

/** Runs the transaction in a file, or for `-` on standard input. @throws CommandFailure */
export async function transactionCommand(
  path: string,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const input = path === '-' ? terminal.readInput(receiveLimitBytes) : readFile(path);
  const text = Buffer.from(await input.catch(unreadable(path))).toString();
  const transaction: Transaction = parseJson(TransactionInput, text, 'the transaction');
  const { results, ...outcome } = await call('txn', flags, terminal, (clerk, limits) =>
    clerk.transaction(transaction, limits),
  );
  const toJson = (entry: Entry) => ({ key: entry.key, revision: entry.revision, ...valueOf(entry) });
  const printed = results.map((result) =>
    result === undefined || typeof result === 'number' ? (result ?? null) : result.map(toJson),
  );
  printJson(terminal, { ...outcome, results: printed });
  return exitCodes.done;
}

/** Prints entries as JSON lines. @throws CommandFailure */
export async function exportCommand(
  prefix: string,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  await call('export', flags, terminal, async (clerk, limits) => {
    for await (const entry of clerk.list({ prefix }, limits))
      printJson(terminal, { key: entry.key, ...valueOf(entry) });
  });
  return exitCodes.done;
}

const EntryInput = z.union([
  z.strictObject({ key: z.string().min(1), value: z.string() }),
  z.strictObject({ key: z.string().min(1), base64: z.base64() }),
]);

/** Limits of a transaction. */
const batchLimitEntries = 100;
const batchLimitBytes = 512 * 1024;

/** Puts the entries of a file with JSON lines. @throws CommandFailure */
export async function importCommand(path: string, flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  const file = await open(path).catch(unreadable(path));
  const imported = await call('import', flags, terminal, async (clerk, limits) => {
    let count = 0;
    let batch: Step[] = [];
    let bytes = 0;
    const flush = async () => {
      if (batch.length > 0) await clerk.transaction({ then: batch }, limits);
      count += batch.length;
      [batch, bytes] = [[], 0];
    };
    const keys = new Set<string>();
    let lineNumber = 0;
    for await (const line of file.readLines()) {
      lineNumber += 1;
      if (line.trim() === '') continue;
      const entry = parseJson(EntryInput, line, `line ${lineNumber} of ${path}`);
      const value = 'value' in entry ? entry.value : Buffer.from(entry.base64, 'base64');
      // A transaction puts a key once.
      const isFull = batch.length >= batchLimitEntries || bytes + line.length > batchLimitBytes;
      if (isFull || keys.has(entry.key)) {
        await flush();
        keys.clear();
      }
      keys.add(entry.key);
      batch.push({ put: entry.key, value });
      bytes += line.length;
    }
    await flush();
    return count;
  });
  return printResult(terminal, flags, { imported }, `${imported}\n`);
}
