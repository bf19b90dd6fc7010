import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { addAbortSignal, type Readable } from 'node:stream';
import { z } from 'zod';
import { ClerkError } from '../../client/errors.js';
import { isRecord } from '../../client/checks.js';
import type { Step } from '../../client/store/requests.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { JsonError, JsonParser, type JsonNode } from '../../runtime/json-parser.js';
import { decodeLines } from '../../runtime/text.js';
import { call, clerkFailure, targetOf, type ClientFlags } from '../client.js';
import { CommandFailure, type ExitCode, type FailureDetails } from '../errors.js';
import { counted } from '../format.js';
import { printResult, Progress, type Terminal } from '../terminal.js';
import { progressIntervalMs } from './export.js';
import { checked } from './input-schema.js';
import { inputName, invalidInput, unreadable } from './input.js';

const emptyKey = 'a key has at least 1 byte';
const EntryInput = z.strictObject({
  key: z.string().min(1, emptyKey).optional(),
  keyBase64: z.base64().min(1, emptyKey).optional(),
  value: z.string().optional(),
  base64: z.base64().optional(),
  lease: z.string().optional(),
});

interface ImportFlags extends ClientFlags {
  readonly leasedKeys?: 'skip' | 'permanent';
}

/** The holder of such a key renews a lease of the other cluster, so it would never delete the copy. */
const leasedKey =
  'the key had a lease, as a lock has, and would never expire; add --leased-keys skip, or --leased-keys permanent';

interface InputEntry {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly line: number;
}

/** Returns undefined for an entry to skip. @throws JsonError */
function entryOf(node: JsonNode, { leasedKeys }: ImportFlags): InputEntry | undefined {
  const { line } = node;
  if (isRecord(node.value) && 'error' in node.value)
    throw new JsonError(line, [], 'the export has failed at this line; export again');
  const fields = checked(EntryInput, node);
  if (fields.lease !== undefined && leasedKeys === undefined) throw new JsonError(line, [], leasedKey);
  if (fields.lease !== undefined && leasedKeys === 'skip') return undefined;
  const bytesOf = (textField: keyof typeof fields, base64Field: keyof typeof fields): Buffer => {
    const [text, base64] = [fields[textField], fields[base64Field]];
    if (text !== undefined && base64 === undefined) return Buffer.from(text);
    if (base64 !== undefined && text === undefined) return Buffer.from(base64, 'base64');
    throw new JsonError(line, [], `expected exactly one of "${textField}" and "${base64Field}"`);
  };
  return { key: bytesOf('key', 'keyBase64'), value: bytesOf('value', 'base64'), line };
}

/** Reads a sequence or an array of objects. @throws CommandFailure */
async function* readEntries(
  path: string,
  open: () => Readable,
  flags: ImportFlags,
  interrupted: AbortSignal,
): AsyncGenerator<InputEntry> {
  const parser = new JsonParser(true);
  try {
    for await (const line of decodeLines(addAbortSignal(interrupted, open())))
      for (const node of parser.push(line)) {
        const entry = entryOf(node, flags);
        if (entry !== undefined) yield entry;
      }
    parser.end();
  } catch (error) {
    if (interrupted.aborted) throw new CommandFailure({ kind: 'interrupted', message: 'interrupted' });
    if (!(error instanceof JsonError)) throw unreadable(path, error);
    throw invalidInput(`line ${error.line} of ${inputName(path)} is invalid: ${error.problem}`);
  }
}

/** Limits of a transaction. */
const batchLimitEntries = 100;
const batchLimitBytes = 512 * 1024;

interface Put {
  readonly step: Step;
  readonly line: number;
}

type Batch = readonly Put[];

async function* batchesOf(entries: AsyncIterable<InputEntry>): AsyncGenerator<Batch> {
  const puts = new Map<string, Put>();
  let bytes = 0;
  for await (const { key, value, line } of entries) {
    const name = toBinaryString(key);
    const entryBytes = key.length + value.length;
    const isFull = puts.size >= batchLimitEntries || bytes + entryBytes > batchLimitBytes;
    // A transaction puts a key once.
    if (puts.size > 0 && (isFull || puts.has(name))) {
      yield [...puts.values()];
      puts.clear();
      bytes = 0;
    }
    puts.set(name, { step: { put: key.toString(), binaryKey: key, value }, line });
    bytes += entryBytes;
  }
  if (puts.size > 0) yield [...puts.values()];
}

const leasedInCluster = (firstLine: number, lastLine: number): string =>
  `a key of lines ${firstLine} to ${lastLine} has a lease in the cluster; add --leased-keys skip, or --leased-keys permanent`;

/**
 * Returns the number of keys that were written, or undefined if one has a lease and the flags do not say what to do. With its lease, the
 * imported value would vanish, and without it, a lock would be held for ever. @throws ClerkError
 */
async function putBatch(
  puts: readonly Step[],
  { leasedKeys }: ImportFlags,
  transact: (steps: readonly Step[]) => Promise<{ readonly succeeded: boolean }>,
): Promise<number | undefined> {
  const steps = leasedKeys === 'permanent' ? puts : puts.map((put): Step => ({ ...put, ifLeased: 'fail' }));
  if ((await transact(steps)).succeeded) return steps.length;
  if (leasedKeys === undefined) return undefined;
  let count = 0;
  for (const step of steps) count += Number((await transact([step])).succeeded);
  return count;
}

/** Puts the entries of a file, or for `-` those on standard input. @throws CommandFailure */
export async function importCommand(path: string, flags: ImportFlags, terminal: Terminal): Promise<ExitCode> {
  // Opening a file that `stat` cannot find reports the cause.
  const isFile = path !== '-' && (await stat(path).catch(() => undefined))?.isFile() === true;
  const open = () =>
    path === '-' ? terminal.openInput() : createReadStream(path, isFile ? { start: 0 } : {});
  const entries = () => readEntries(path, open, flags, terminal.interrupted);
  let isChecking = isFile;
  let total = 0;
  let imported = 0;
  let importedLine = 0;
  const progress = new Progress(terminal, flags.json ?? false);
  progress.repeat(() => {
    if (isChecking) return `checked ${counted(total, 'key')}`;
    return `imported ${isFile ? `${imported} of ${counted(total, 'key')}` : counted(imported, 'key')}`;
  }, progressIntervalMs);
  await call('import', flags, terminal, async (clerk, limits) => {
    const importBatch = async (batch: Batch): Promise<void> => {
      const puts = batch.map(({ step }) => step);
      const lastLine = batch.at(-1)?.line ?? importedLine;
      try {
        const count = await putBatch(puts, flags, (then) => clerk.transaction({ then }, limits));
        if (count === undefined) throw invalidInput(leasedInCluster(importedLine + 1, lastLine));
        imported += count;
        importedLine = lastLine;
      } catch (error) {
        // With shards, a transaction may use only keys of one unit.
        if (!(error instanceof ClerkError) || error.reason !== 'SEVERAL_UNITS' || batch.length === 1)
          throw error;
        const half = Math.ceil(batch.length / 2);
        await importBatch(batch.slice(0, half));
        await importBatch(batch.slice(half));
      }
    };
    try {
      if (isFile) for await (const _ of entries()) total += 1;
      isChecking = false;
      for await (const batch of batchesOf(entries())) await importBatch(batch);
    } catch (error) {
      throw importFailure(causeOf(error, flags), imported, importedLine);
    }
  }).finally(() => progress.end());
  return printResult(terminal, flags, { imported }, `${imported}\n`);
}

/** Describes an error without a claim about earlier transactions. Rethrows an unexpected one. */
function causeOf(error: unknown, flags: ClientFlags): FailureDetails {
  if (error instanceof CommandFailure) return error.details;
  if (!(error instanceof ClerkError)) throw error;
  const failed = { command: 'import', writes: false, target: targetOf(flags), timeoutMs: flags.timeout };
  return { ...clerkFailure(error, failed).details, outcome: error.outcome };
}

function importFailure(cause: FailureDetails, imported: number, importedLine: number): CommandFailure {
  const isUncertain = cause.outcome === 'unknown';
  const effects = [
    ...(imported > 0 ? [`imported ${counted(imported, 'key')}, up to line ${importedLine}`] : []),
    ...(isUncertain ? ['outcome unknown: the last transaction may still be applied'] : []),
  ];
  const message = `${cause.message}; ${effects.length === 0 ? 'nothing was written' : effects.join('; ')}`;
  const outcome = effects.length === 0 ? 'not-executed' : 'unknown';
  return new CommandFailure({ ...cause, message, outcome, imported });
}
