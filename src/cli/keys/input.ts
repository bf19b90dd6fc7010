import { createReadStream } from 'node:fs';
import type { Readable } from 'node:stream';
import { receiveLimitBytes } from '../../rpc/channel.js';
import { errorMessage } from '../../runtime/errors.js';
import { CommandFailure } from '../errors.js';
import type { Terminal } from '../terminal.js';

export const invalidInput = (message: string): CommandFailure =>
  new CommandFailure({ kind: 'invalid', message, outcome: 'not-executed' });

export const inputName = (path: string): string => (path === '-' ? 'standard input' : path);

export const unreadable = (path: string, error: unknown): CommandFailure =>
  invalidInput(`${inputName(path)} cannot be read: ${errorMessage(error)}`);

/** Opens a file, or standard input for `-`. @throws CommandFailure */
export function openInput(path: string, terminal: Terminal): Readable {
  return path === '-' ? terminal.openInput() : createReadStream(path);
}

/** Reads up to the size of a gRPC message. The store checks the limit of a value, and reports it. @throws CommandFailure */
export async function readWhole(path: string, input: AsyncIterable<Buffer>): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of input) {
      bytes += chunk.length;
      if (bytes > receiveLimitBytes) break;
      chunks.push(chunk);
    }
  } catch (error) {
    throw unreadable(path, error);
  }
  if (bytes <= receiveLimitBytes) return Buffer.concat(chunks);
  throw invalidInput(
    `${inputName(path)} exceeds the limit of ${receiveLimitBytes / 2 ** 20} MiB; nothing was written`,
  );
}

export interface EmptyInputFlags {
  readonly allowEmptyInput?: boolean;
}

/** A line ending alone counts too, because `echo` prints one for a variable that is not set. */
export const isEmptyValue = (value: Buffer): boolean => /^\r?\n?$/.test(value.toString('latin1', 0, 3));

/** A program that has failed prints nothing, and a pipeline hides its exit code. */
export const emptyInput = (path: string): CommandFailure =>
  invalidInput(
    `${inputName(path)} is empty, so the program that wrote it may have failed; to accept that, add --allow-empty-input`,
  );

/** Node.js has already replaced the invalid bytes of a command line, so two keys could become one. @throws CommandFailure */
export function checkArgument(argument: string): void {
  if (argument.includes('\uFFFD'))
    throw invalidInput(
      'an argument is not valid UTF-8, or contains U+FFFD; `synod put KEY -` reads any value from standard input, and `synod import` also any key',
    );
}
