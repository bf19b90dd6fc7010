import type { Change, Entry, Keys } from '../../client/store/requests.js';
import { receiveLimitBytes } from '../../rpc/channel.js';
import { call, type ClientFlags } from '../client.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { checkPrefix, type EmptyPrefixFlags } from '../flags.js';
import { printJson, printResult, waitForReader, whenAborted, type Terminal } from '../terminal.js';
import { invalidInput } from './input.js';
import { bytesText, keyField, keyText, valueField } from './output.js';
import { waitWithWarning } from './waiting.js';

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
    const text = await readValue(key, value, terminal);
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
  const text = await readValue(key, value, terminal);
  const previousValue = await call('puthash', flags, terminal, (clerk, limits) =>
    clerk.putHash(key, text, limits),
  );
  return printResult(terminal, flags, { previousValue }, `${previousValue}\n`);
}

/** Waits for the input of a write. @throws CommandFailure */
export function unlessInterrupted<Input>(input: Promise<Input>, terminal: Terminal): Promise<Input> {
  const interrupted = whenAborted(terminal.interrupted).then(() => {
    throw new CommandFailure({
      kind: 'interrupted',
      message: 'interrupted; nothing was written',
      outcome: 'not-executed',
    });
  });
  return Promise.race([input, interrupted]);
}

/** Returns the argument, or standard input for `-`. @throws CommandFailure */
async function readValue(key: string, argument: string, terminal: Terminal): Promise<string> {
  // Node.js has already replaced the invalid bytes of a command line, so two keys could become one.
  if (`${key}${argument}`.includes('\uFFFD'))
    throw invalidInput('an argument is not valid UTF-8, or contains U+FFFD; `synod import` stores any bytes');
  if (argument !== '-') return argument;
  const bytes = await unlessInterrupted(readInput(terminal), terminal);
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

export interface KeysFlags extends ClientFlags {
  readonly prefix?: boolean;
}

export interface WatchFlags extends KeysFlags {
  readonly fromRevision?: number;
}

export const allKeys: Keys = { from: '\0', to: '\0' };
const keysOf = (key: string, { prefix }: KeysFlags): Keys => (prefix ? { prefix: key } : key);

export const entryToJson = (entry: Entry, withValue = true): object => ({
  ...keyField(entry),
  revision: entry.revision,
  ...(withValue && valueField(entry)),
});

/** @throws CommandFailure */
export async function deleteCommand(
  key: string,
  flags: KeysFlags & EmptyPrefixFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  if (flags.prefix) checkPrefix(key, flags);
  const deleted = await call('del', flags, terminal, (clerk, limits) =>
    clerk.delete(flags.prefix && key === '' ? allKeys : keysOf(key, flags), limits),
  );
  return printResult(terminal, flags, { deleted }, `${deleted}\n`);
}

const changeToJson = (change: Change): object =>
  change.kind === 'put'
    ? { kind: 'put', ...entryToJson(change.entry) }
    : { kind: 'delete', ...keyField(change), revision: change.revision };

const describeChange = (change: Change): string =>
  change.kind === 'put'
    ? `put ${keyText(change.entry)}\t${bytesText(change.entry.bytes)}\n`
    : `delete ${keyText(change)}\n`;

/** Runs until it is interrupted. @throws CommandFailure */
export async function watchCommand(key: string, flags: WatchFlags, terminal: Terminal): Promise<ExitCode> {
  const { fromRevision, json } = flags;
  await call('watch', flags, terminal, async (clerk) => {
    const from = fromRevision === undefined ? {} : { fromRevision };
    const opening = clerk.watch(keysOf(key, flags), { ...from, signal: terminal.interrupted });
    for await (const change of await waitWithWarning(opening, flags, terminal)) {
      if (json) printJson(terminal, changeToJson(change));
      else terminal.out(describeChange(change));
      if (!(await waitForReader(terminal))) return;
    }
  }).catch((error: unknown) => {
    if (!terminal.interrupted.aborted) throw error;
  });
  // After an error, the reader still gets all earlier changes.
  terminal.runsUntilStopped?.();
  return exitCodes.done;
}
