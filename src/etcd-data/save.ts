import type { Clock } from '../runtime/clock.js';
import type { Files, OpenFile } from '../runtime/files.js';
import type { WritePace } from '../runtime/write-pace.js';
import { initialCounters } from '../state/mvcc/store.js';
import type { StateView } from '../state/snapshot/writer.js';
import type { ReadableFile } from './bolt-reader.js';
import { EtcdDatabase } from './database.js';
import { etcdFile } from './export.js';
import { writeVerified } from './file.js';

export interface EtcdOutput {
  readonly path: string;
  /** Default: those of the operating system. */
  readonly files?: Files;
  readonly signal: AbortSignal;
  /** Spares a log on the same disk. */
  readonly pace?: WritePace;
  /** Called with the number of bytes written so far. */
  readonly onProgress?: (bytes: number) => void;
  /** Called after each step of writing and verifying. */
  readonly onActivity?: () => void;
}

/** Writes a state in etcd's format, reads all of it back, and returns the size of the file. */
export function saveAsEtcd(
  state: StateView,
  { path, signal, onProgress, onActivity, files, pace }: EtcdOutput,
  clock: Clock,
): Promise<number> {
  async function write(handle: OpenFile): Promise<void> {
    let writtenBytes = 0;
    for await (const { bytes } of etcdFile(state, clock)) {
      signal.throwIfAborted();
      await handle.appendFile(bytes);
      await pace?.wrote(bytes.length, () => handle.datasync());
      onActivity?.();
      onProgress?.((writtenBytes += bytes.length));
    }
  }
  return writeVerified(path, write, (file) => verifySaved(file, state, signal, onActivity), files);
}

/** Reads all of a file that Synod has saved. @throws Error if it is damaged */
export async function readBack(
  file: ReadableFile,
  signal: AbortSignal,
  onActivity?: () => void,
): Promise<{ readonly database: EtcdDatabase; readonly bytes: number; readonly revision: number }> {
  const read: ReadableFile['read'] = (offset, length) => {
    signal.throwIfAborted();
    return file.read(offset, length).finally(onActivity);
  };
  const database = await EtcdDatabase.open({ bytes: file.bytes, read });
  if (!database.bolt.hasHash) throw new RangeError('its hash is missing');
  let revision = Math.max(initialCounters.revision, await database.compactRevision());
  for await (const { modRevision } of database.changes()) {
    signal.throwIfAborted();
    revision = Math.max(revision, modRevision);
  }
  return { database, bytes: file.bytes, revision };
}

/** Reads all of a file, and returns its size. */
export async function verifySaved(
  file: ReadableFile,
  state: StateView,
  signal: AbortSignal,
  onActivity?: () => void,
): Promise<number> {
  const { database, revision } = await readBack(file, signal, onActivity);
  const { counters } = state.store;
  const isWhole =
    revision === counters.revision &&
    (await database.leases()).length === counters.leases.size &&
    (await database.auth()).users.size === state.administration.auth.users.size;
  if (!isWhole) throw new RangeError('the file differs from the state that was written');
  return file.bytes;
}
