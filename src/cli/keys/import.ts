import type { CallLimits } from '../../client/calls/retry-loop.js';
import type { Clerk } from '../../client/clerk.js';
import { ClerkError } from '../../client/errors.js';
import type { Step, Transaction } from '../../client/store/requests.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { call, clerkFailure, targetOf, type ClientFlags } from '../client.js';
import { CommandFailure, type ExitCode, type FailureDetails } from '../errors.js';
import { counted } from '../format.js';
import { printResult, Progress, type Terminal } from '../terminal.js';
import { progressIntervalMs } from './export.js';
import type { InputEntry, Place } from './import-formats.js';
import { readEntries, sourceOf, type SourceFlags } from './import-source.js';
import { invalidInput } from './input.js';

interface ImportFlags extends ClientFlags, SourceFlags {}

/** Limits of a transaction. */
const batchLimitEntries = 100;
const batchLimitBytes = 512 * 1024;

type Batch = readonly InputEntry[];

const putOf = ({ key, value }: InputEntry): Step => ({ put: key.toString(), binaryKey: key, value });

async function* batchesOf(entries: AsyncIterable<InputEntry>): AsyncGenerator<Batch> {
  const puts = new Map<string, InputEntry>();
  let bytes = 0;
  for await (const entry of entries) {
    const { key, value } = entry;
    const name = toBinaryString(key);
    const entryBytes = key.length + value.length;
    const isFull = puts.size >= batchLimitEntries || bytes + entryBytes > batchLimitBytes;
    // A transaction puts a key once.
    if (puts.size > 0 && (isFull || puts.has(name))) {
      yield [...puts.values()];
      puts.clear();
      bytes = 0;
    }
    puts.set(name, entry);
    bytes += entryBytes;
  }
  if (puts.size > 0) yield [...puts.values()];
}

const placeText = ({ unit, number }: Place): string => `${unit} ${number}`;

function leasedInCluster(batch: Batch): string {
  const first = batch[0]?.place;
  const places = `${first?.unit === 'line' ? 'lines' : 'entries'} ${first?.number} to ${batch.at(-1)?.place.number}`;
  return `a key of ${places} has a lease in the cluster; add --leased-keys skip, or --leased-keys permanent`;
}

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

const isRefusal = (error: unknown, text: RegExp): boolean =>
  error instanceof ClerkError && error.kind === 'refused' && text.test(error.message);

const isTooLarge = (error: unknown): boolean => isRefusal(error, /too large|larger than/);

/** A cluster can have lower limits than those of a batch. With shards, a transaction may use only keys of one unit. */
const needsSmallerBatch = (error: unknown): boolean =>
  isTooLarge(error) ||
  isRefusal(error, /too many operations/) ||
  (error instanceof ClerkError && error.reason === 'SEVERAL_UNITS');

function tooLarge({ key, value, place }: InputEntry): CommandFailure {
  const size = `the key and the value of ${placeText(place)} have ${key.length + value.length} bytes`;
  const message = `${size}, which is too large for the --max-request-bytes of the cluster`;
  return new CommandFailure({ kind: 'refused', message, reason: 'REQUEST_TOO_LARGE' });
}

/** The condition on the lease repeats the key. */
const requestBytesOf = ({ key, value }: InputEntry, { leasedKeys }: ImportFlags): number =>
  (leasedKeys === 'permanent' ? 1 : 2) * key.length + value.length;

/** An entry of this size fits the lowest limit that a cluster can have. */
const smallEntryBytes = 512;

/** No call returns the limit of a request, so this sends a transaction of the size of the put, in which the put cannot run. @throws ClerkError, CommandFailure */
async function checkSize(
  entry: InputEntry,
  flags: ImportFlags,
  clerk: Clerk,
  limits: CallLimits,
): Promise<void> {
  if (requestBytesOf(entry, flags) <= smallEntryBytes) return;
  const never = { key: entry.key.toString(), binaryKey: entry.key, version: 0, operator: '<' } as const;
  const puts = [putOf(entry)];
  const trial: Transaction =
    flags.leasedKeys === 'permanent' ? { then: [], else: puts } : { if: [never], then: puts };
  await clerk.transaction(trial, limits).catch((error: unknown) => {
    throw isTooLarge(error) ? tooLarge(entry) : error;
  });
}

/** Puts the entries of a file, or for `-` those on standard input. @throws CommandFailure */
export async function importCommand(path: string, flags: ImportFlags, terminal: Terminal): Promise<ExitCode> {
  const source = sourceOf(path, terminal);
  const { isFile } = source;
  const entries = () => readEntries(source, flags, terminal.interrupted);
  let isChecking = isFile;
  let total = 0;
  let imported = 0;
  let lastPlace: Place = { unit: 'line', number: 0 };
  const progress = new Progress(terminal, flags.json ?? false);
  progress.repeat(() => {
    if (isChecking) return `checked ${counted(total, 'key')}`;
    return `imported ${isFile ? `${imported} of ${counted(total, 'key')}` : counted(imported, 'key')}`;
  }, progressIntervalMs);
  await call('import', flags, terminal, async (clerk, limits) => {
    const importBatch = async (batch: Batch): Promise<void> => {
      const puts = batch.map(putOf);
      try {
        const count = await putBatch(puts, flags, (then) => clerk.transaction({ then }, limits));
        if (count === undefined) throw invalidInput(leasedInCluster(batch));
        imported += count;
        lastPlace = batch.at(-1)?.place ?? lastPlace;
      } catch (error) {
        const [first, second] = batch;
        if (first !== undefined && second === undefined) throw isTooLarge(error) ? tooLarge(first) : error;
        if (!needsSmallerBatch(error)) throw error;
        const half = Math.ceil(batch.length / 2);
        await importBatch(batch.slice(0, half));
        await importBatch(batch.slice(half));
      }
    };
    const checkFile = async (): Promise<void> => {
      let largest: InputEntry | undefined;
      for await (const entry of entries()) {
        total += 1;
        if (largest === undefined || requestBytesOf(entry, flags) > requestBytesOf(largest, flags))
          largest = entry;
      }
      if (largest !== undefined) await checkSize(largest, flags, clerk, limits);
    };
    try {
      if (isFile) await checkFile();
      isChecking = false;
      for await (const batch of batchesOf(entries())) await importBatch(batch);
    } catch (error) {
      const cause = causeOf(error, flags);
      throw importFailure(isChecking ? { ...cause, outcome: 'not-executed' } : cause, imported, lastPlace);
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

function importFailure(cause: FailureDetails, imported: number, lastPlace: Place): CommandFailure {
  const isUncertain = cause.outcome === 'unknown';
  const effects = [
    ...(imported > 0 ? [`imported ${counted(imported, 'key')}, up to ${placeText(lastPlace)}`] : []),
    ...(isUncertain ? ['outcome unknown: the last transaction may still be applied'] : []),
  ];
  const message = `${cause.message}; ${effects.length === 0 ? 'nothing was written' : effects.join('; ')}`;
  const outcome = effects.length === 0 ? 'not-executed' : 'unknown';
  return new CommandFailure({ ...cause, message, outcome, imported });
}
