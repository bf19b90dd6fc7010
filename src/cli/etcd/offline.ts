// The commands of etcdutl for a stopped member.

import type { Command } from 'commander';
import { stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { ReadableFile } from '../../etcd-data/bolt-reader.js';
import { EtcdDatabase } from '../../etcd-data/database.js';
import { withFile } from '../../etcd-data/file.js';
import { hashDatabase, MissingRevision } from '../../etcd-data/hash.js';
import type { KeysHash } from '../../etcd-data/messages.js';
import { realClock } from '../../nodejs/clock.js';
import { DirectoryInUse } from '../../nodejs/directory-lock.js';
import { describeSystemError } from '../../runtime/errors.js';
import { durationMsOf } from '../../runtime/duration.js';
import { defragmentDirectory, hashDirectory } from '../../server/stopped-replica.js';
import { requireOption } from '../engine-flags.js';
import {
  CommandFailure,
  exitCodes,
  isNoSpace,
  storageFailure,
  toCommandFailure,
  type ExitCode,
} from '../errors.js';
import { formatSize } from '../format.js';
import { exists, fileFailure, requireDirectory } from '../snapshot/commands.js';
import type { Terminal } from '../terminal.js';
import { reportInterruption } from './etcdutl.js';
import { Settings } from './settings.js';
import { writeOut } from './write-out.js';

/** As in etcdutl. */
const defaultLockWaitMs = 10_000;
const lockPollMs = 100;

/** @throws CommandFailure */
export async function hashkvCommand(
  path: string,
  { rev }: { readonly rev: number },
  terminal: Terminal,
  command: Command,
): Promise<ExitCode> {
  const hash = async (): Promise<KeysHash> => {
    const directory = await dataDirectoryAt(path);
    return directory === undefined
      ? hashFile(path, rev, terminal)
      : hashDirectory(directory, rev, terminal.interrupted);
  };
  const result = await whenUnlocked(path, command, terminal, hash);
  if (result === 'interrupted') return reportInterruption(terminal);
  return writeOut(terminal, command, result, [
    { field: 'Hash', value: result.hash },
    { field: 'Hash revision', value: result.hashRevision },
    { field: 'Compact revision', value: result.compactRevision },
  ]);
}

/** @throws CommandFailure */
export async function defragCommand(
  flags: { readonly dataDir?: string },
  terminal: Terminal,
  command: Command,
): Promise<ExitCode> {
  const directory = requireOption(flags.dataDir, '--data-dir <directory>');
  await requireDirectory(directory);
  const sizes = await whenUnlocked(directory, command, terminal, () =>
    defragmentDirectory(directory, terminal.interrupted),
  );
  if (sizes === 'interrupted') return reportInterruption(terminal);
  terminal.note(
    sizes === undefined
      ? `nothing to defragment: the store in ${directory} is small, and has no state file`
      : `defragmented the state file in ${directory} from ${formatSize(sizes.beforeBytes)} to ${formatSize(sizes.afterBytes)}`,
  );
  return exitCodes.done;
}

/** Returns undefined for a file. Runbooks name the database of a member, which in Synod stands for the whole directory. */
async function dataDirectoryAt(path: string): Promise<string | undefined> {
  const isOfMember = resolve(path).endsWith('/member/snap/db') && !(await exists(path));
  const target = isOfMember ? resolve(path, '../../..') : path;
  return (await stat(target)).isDirectory() ? target : undefined;
}

function hashFile(path: string, revision: number, terminal: Terminal): Promise<KeysHash> {
  return withFile(path, async (file) => {
    const read: ReadableFile['read'] = (offset, length) => {
      terminal.interrupted.throwIfAborted();
      return file.read(offset, length);
    };
    try {
      const database = await EtcdDatabase.open({ bytes: file.bytes, read });
      const result = await hashDatabase(database, revision);
      if (await database.isOwn())
        terminal.note(
          "this is etcd's hash of the file; to compare it with members of Synod, restore it and hash the directory",
        );
      return result;
    } catch (error) {
      if (error instanceof MissingRevision) throw error;
      throw storageFailure(
        `${path} is not an intact snapshot in etcd's format: ${describeSystemError(error)}`,
      );
    }
  });
}

/** Repeats `work` while its directory is in use, for as long as `--timeout` allows. @throws CommandFailure */
async function whenUnlocked<Value>(
  path: string,
  command: Command,
  terminal: Terminal,
  work: () => Promise<Value>,
): Promise<Value | 'interrupted'> {
  const { timeout = '' } = command.optsWithGlobals<{ readonly timeout?: string }>();
  const waitMs =
    new Settings(new Map([['timeout', timeout]])).parsed('timeout', durationMsOf) ?? defaultLockWaitMs;
  const endMs = waitMs === 0 ? Infinity : realClock.now() + waitMs;
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await work();
    } catch (error) {
      if (terminal.interrupted.aborted) return 'interrupted';
      if (!(error instanceof DirectoryInUse) || realClock.now() >= endMs) throw failureOf(error, path);
      if (attempt === 1) terminal.note(`waiting for the process that uses ${error.directory} to stop`);
    }
    await realClock.sleep(lockPollMs);
  }
}

function failureOf(error: unknown, path: string): CommandFailure {
  if (error instanceof MissingRevision)
    return new CommandFailure({ kind: 'refused', message: error.message });
  return isNoSpace(error) ? toCommandFailure(error) : fileFailure(error, path);
}
