import type { ReadableFile } from '../../etcd-data/bolt-reader.js';
import { EtcdDatabase } from '../../etcd-data/database.js';
import { withFile } from '../../etcd-data/file.js';
import { loadDatabase } from '../../etcd-data/load.js';
import { ownBucket } from '../../etcd-data/messages.js';
import { hashFile } from '../../nodejs/file-hash.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Files } from '../../runtime/files.js';
import { historyOf } from '../../state/history-id.js';
import { UnsupportedSnapshot } from '../../state/chunks/format.js';
import { damaged, isExplained, SnapshotError } from './errors.js';
import {
  heldRevision,
  openingOf,
  type Loaded,
  type LoadOptions,
  type LoadTarget,
  type Opening,
  type SavedContent,
  type SnapshotReader,
} from './reader.js';

/** Reads a snapshot in etcd's format, or the database of a stopped member of etcd. */
export class EtcdReader implements SnapshotReader {
  constructor(
    private readonly path: string,
    private readonly file: ReadableFile,
    private readonly files: Files,
  ) {}

  async opening(): Promise<Opening> {
    return openingIn(await EtcdDatabase.open(this.file, false), this.path);
  }

  async content(): Promise<SavedContent> {
    const { path, files } = this;
    const database = await EtcdDatabase.open(this.file, false);
    const { header, administration } = await openingIn(database, path);
    const { layout } = administration;
    let revision = await database.compactRevision();
    // A backup of several groups has no history.
    if (layout === undefined)
      for await (const { modRevision } of database.changes()) revision = Math.max(revision, modRevision);
    return {
      sharding: undefined,
      layout,
      revision,
      clusterId: header?.clusterId ?? '',
      history: historyOf(header, administration),
      quotas: administration.quotas,
      auth: await database.auth(),
      leases: await database.leases(),
      readChanges: (use) =>
        withFile(path, async (file) => use((await EtcdDatabase.open(file)).changes()), files),
    };
  }

  async load(target: LoadTarget, { skipsHashCheck }: LoadOptions): Promise<Loaded> {
    const { path, file } = this;
    try {
      const database = await EtcdDatabase.open(file, false);
      if (skipsHashCheck === true) await loadDatabase(target.state, database, target.afterStep);
      else {
        await requireHash(database, path);
        await loadVerified(target, database, path);
      }
      const { layout } = (await openingOf(ownChunks(database))).administration;
      const revision = target.state.versions.revision;
      return { digest: target.state.digest(), completeThrough: heldRevision({ revision, layout }) };
    } catch (error) {
      const isOfSystem = error instanceof Error && 'syscall' in error;
      throw isExplained(error) || error instanceof UnsupportedSnapshot || isOfSystem
        ? error
        : damaged(path, errorMessage(error));
    }
  }
}

/** Another thread checks the hash during the load. A wrong hash ends the load, and replaces any error that the damage has caused there. */
async function loadVerified(
  { state, afterStep }: LoadTarget,
  database: EtcdDatabase,
  path: string,
): Promise<void> {
  const failure = new AbortController();
  const verified = database.bolt.verifyHash((bytes) => hashFile({ path, bytes }));
  verified.catch((error: unknown) => failure.abort(error));
  try {
    await loadDatabase(state, database, (bytes) => {
      failure.signal.throwIfAborted();
      return afterStep(bytes);
    });
  } finally {
    await verified;
  }
}

/** @throws SnapshotError, RangeError */
async function requireHash(database: EtcdDatabase, path: string): Promise<void> {
  if (database.bolt.hasHash) return;
  if (await database.isOwn()) throw new RangeError('its hash is missing');
  throw new SnapshotError(
    `${path} has no hash, so it was cut short or copied from a data directory. It can lack acknowledged writes, and damage would go unnoticed. ` +
      'Start etcd and run `etcdctl snapshot save`, or accept these risks with `synod etcdutl snapshot restore --skip-hash-check`',
  );
}

async function openingIn(database: EtcdDatabase, path: string): Promise<Opening> {
  await requireHash(database, path);
  return openingOf(ownChunks(database));
}

async function* ownChunks(database: EtcdDatabase): AsyncGenerator<Uint8Array> {
  if (await database.isOwn()) for await (const { value } of database.bolt.entries(ownBucket)) yield value;
}
