import type { Clock } from '../runtime/clock.js';
import { initialCounters } from '../state/mvcc/store.js';
import type { StateView } from '../state/snapshot/writer.js';
import { EtcdDatabase } from './database.js';
import { etcdFile } from './export.js';
import { writeVerified } from './file.js';

export interface EtcdOutput {
  readonly path: string;
  readonly signal: AbortSignal;
  /** Called with the number of bytes written so far. */
  readonly onProgress?: (bytes: number) => void;
}

/** Writes a state in etcd's format, reads all of it back, and returns the size of the file. */
export function saveAsEtcd(
  state: StateView,
  { path, signal, onProgress }: EtcdOutput,
  clock: Clock,
): Promise<number> {
  async function* parts(): AsyncGenerator<Uint8Array> {
    let writtenBytes = 0;
    for await (const { bytes } of etcdFile(state, clock)) {
      signal.throwIfAborted();
      yield bytes;
      onProgress?.((writtenBytes += bytes.length));
    }
  }
  return writeVerified(path, parts(), async (file) => {
    const database = await EtcdDatabase.open(file);
    let revision = Math.max(initialCounters.revision, await database.compactRevision());
    for await (const { modRevision } of database.changes()) {
      signal.throwIfAborted();
      revision = Math.max(revision, modRevision);
    }
    const { counters } = state.store;
    const isWhole =
      revision === counters.revision &&
      (await database.leases()).length === counters.leases.size &&
      (await database.auth()).users.size === state.administration.auth.users.size;
    if (!isWhole) throw new RangeError('the file differs from the state that was written');
    return file.bytes;
  });
}
