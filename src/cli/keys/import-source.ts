/** The input of `synod import`. A file is read twice, so that nothing of an invalid one is written. */
import { createReadStream, fstatSync, statSync } from 'node:fs';
import { addAbortSignal, type Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { JsonError, jsonLimits } from '../../runtime/json-parser.js';
import { decodeLineParts, LongLineError } from '../../runtime/text.js';
import { CommandFailure } from '../errors.js';
import type { Terminal } from '../terminal.js';
import {
  EntryReader,
  entryStart,
  expectedFormats,
  type FormatFlags,
  type InputEntry,
} from './import-formats.js';
import { emptyInput, inputName, invalidInput, unreadable, type EmptyInputFlags } from './input.js';

export interface SourceFlags extends FormatFlags, EmptyInputFlags {}

export interface Source {
  readonly path: string;
  /** Whether it can be opened again, once it has been read to its end. */
  readonly isFile: boolean;
  open(): Readable;
}

/** @throws CommandFailure */
export function sourceOf(path: string, terminal: Terminal): Source {
  if (path === '-') return standardInput(terminal.openInput());
  try {
    const isFile = statSync(path).isFile();
    return { path, isFile, open: () => createReadStream(path, isFile ? { start: 0 } : {}) };
  } catch {
    // Opening a file that `stat` cannot find reports the cause.
    return { path, isFile: false, open: () => createReadStream(path) };
  }
}

function standardInput(input: Readable): Source {
  const fd = 'fd' in input ? input.fd : undefined;
  if (typeof fd !== 'number' || !fstatSync(fd).isFile())
    return { path: '-', isFile: false, open: () => input };
  const first = createReadStream('', { fd, autoClose: false });
  // An earlier command of a script may have read the beginning of the file.
  const again = (): Readable =>
    createReadStream('', { fd, autoClose: false, start: fstatSync(fd).size - first.bytesRead });
  return { path: '-', isFile: true, open: () => (first.readableEnded ? again() : first) };
}

/** The input can be one line, and no signal or timer would be handled until its end. */
const entriesPerTurn = 1000;

/** Reads a sequence or an array of objects. @throws CommandFailure */
export async function* readEntries(
  source: Source,
  flags: SourceFlags,
  interrupted: AbortSignal,
): AsyncGenerator<InputEntry> {
  const reader = new EntryReader(flags);
  const invalidLine = (line: number, problem: string): CommandFailure =>
    invalidInput(`line ${line} of ${inputName(source.path)} is invalid: ${problem}`);
  let count = 0;
  let hasJson = false;
  try {
    const input = addAbortSignal(interrupted, source.open());
    for await (const part of decodeLineParts(input, entryStart, jsonLimits.length)) {
      hasJson ||= /^\s*[[{]/.test(part.text);
      for (const entry of reader.push(part)) {
        yield entry;
        count += 1;
        if (count % entriesPerTurn === 0) await setImmediate(undefined, { signal: interrupted });
      }
    }
    reader.end();
  } catch (error) {
    if (interrupted.aborted) throw new CommandFailure({ kind: 'interrupted', message: 'interrupted' });
    if (error instanceof LongLineError)
      throw invalidLine(reader.line, `${error.message}; if it has several entries, give each its own line`);
    if (!(error instanceof JsonError)) throw unreadable(source.path, error);
    throw invalidLine(error.line, hasJson ? error.problem : `${error.problem}; ${expectedFormats}`);
  }
  if (!hasJson && !flags.allowEmptyInput) throw emptyInput(source.path);
}
