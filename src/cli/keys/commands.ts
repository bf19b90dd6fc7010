import { isUtf8 } from 'node:buffer';
import type { Bytes, Change, Entry, Keys } from '../../client/store/requests.js';
import { call, type ClientFlags } from '../client.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { checkPrefix, type EmptyPrefixFlags } from '../flags.js';
import { printJson, printResult, waitForReader, whenAborted, type Terminal } from '../terminal.js';
import { conflictFailure, putIfUnchanged } from './conditional-put.js';
import {
  checkArgument,
  emptyInput,
  invalidInput,
  isEmptyValue,
  readWhole,
  type EmptyInputFlags,
} from './input.js';
import { bytesText, keyField, keyText, valueField } from './output.js';
import { waitWithWarning } from './waiting.js';

export interface ValueFlags extends ClientFlags, EmptyInputFlags {}

export interface PutFlags extends ValueFlags {
  readonly lease?: string;
  readonly ifRevision?: number;
}

/** @throws CommandFailure */
export async function putCommand(
  key: string,
  argument: string,
  flags: PutFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const value = await readValue(key, argument, flags, terminal);
  const { lease: leaseId, ifRevision } = flags;
  const result = await call('put', flags, terminal, async (clerk, limits) => {
    if (ifRevision !== undefined)
      return putIfUnchanged({ key, value, leaseId, revision: ifRevision }, clerk, limits);
    if (leaseId === undefined) await clerk.put(key, value, limits);
    else await clerk.transaction({ then: [{ put: key, value, leaseId }] }, limits);
    return undefined;
  });
  if (result?.isWritten === false) throw conflictFailure(result);
  return printResult(terminal, flags, { revision: result?.revision });
}

/** @throws CommandFailure */
export async function appendCommand(
  key: string,
  value: string,
  flags: ValueFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const text = await readText(key, value, flags, terminal);
  await call('append', flags, terminal, (clerk, limits) => clerk.append(key, text, limits));
  return printResult(terminal, flags, {});
}

/** @throws CommandFailure */
export async function putHashCommand(
  key: string,
  value: string,
  flags: ValueFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const text = await readText(key, value, flags, terminal);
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

/** Returns the argument, or standard input for `-`. Only a value that is not UTF-8 is returned as bytes. @throws CommandFailure */
async function readValue(
  key: string,
  argument: string,
  flags: ValueFlags,
  terminal: Terminal,
): Promise<Bytes> {
  checkArgument(key);
  checkArgument(argument);
  if (argument !== '-') return argument;
  const bytes = await unlessInterrupted(readWhole('-', terminal.openInput()), terminal);
  if (isEmptyValue(bytes) && !flags.allowEmptyInput) throw emptyInput('-');
  return isUtf8(bytes) ? bytes.toString() : bytes;
}

/** @throws CommandFailure */
async function readText(
  key: string,
  argument: string,
  flags: ValueFlags,
  terminal: Terminal,
): Promise<string> {
  const value = await readValue(key, argument, flags, terminal);
  if (typeof value === 'string') return value;
  throw invalidInput('the value on standard input is not valid UTF-8; only `synod put` takes any bytes');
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
