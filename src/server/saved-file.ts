import { basename, dirname, resolve } from 'node:path';
import { isBoltFile } from '../etcd-data/bolt-reader.js';
import { EtcdDatabase } from '../etcd-data/database.js';
import { nodeFiles, withFile } from '../etcd-data/file.js';
import { ownBucket } from '../etcd-data/messages.js';
import { nodeDisk } from '../nodejs/disk.js';
import type { Files } from '../runtime/files.js';
import type { Administration } from '../state/administration.js';
import { decodeAdministration } from '../state/codec/administration-wire.js';
import { historyOf, type HistoryName } from '../state/history-id.js';
import type { ImportedLease } from '../state/import-steps.js';
import { defaultSessionParameters } from '../state/limits.js';
import { KeyValueStateMachine } from '../state/machine.js';
import type { ImportedChange } from '../state/mvcc/import.js';
import { emptyStore } from '../state/mvcc/store.js';
import { tallyFor } from '../state/mvcc/tally.js';
import { isTombstone, revisionOf, type Version } from '../state/mvcc/version.js';
import type { SavedPart } from '../state/shards/restore.js';
import type { SnapshotHeader } from '../state/snapshot/format.js';
import { decodeChunk } from '../state/snapshot/wire.js';
import { readSnapshot } from '../storage/snapshots/stream.js';
import { explained, SnapshotError } from './snapshot-load.js';

/** A snapshot in either format, of which only the small parts are in memory. */
export interface SavedFile extends SavedPart, Pick<Administration, 'auth' | 'layout' | 'quotas'> {
  readonly path: string;
  /** Of group 1, or of a cluster without shards. Empty if the file does not record it. */
  readonly clusterId: string;
  readonly history: HistoryName;
  readonly leases: readonly ImportedLease[];
  /** Reads and verifies the whole file. The last change of each key is its present version. @throws SnapshotError */
  readonly readChanges: (use: (changes: AsyncIterable<ImportedChange>) => Promise<void>) => Promise<void>;
}

/** The revision whose keys a file has. A backup of several groups names the next one; see api/shards/backup.ts. */
export const heldRevision = ({ revision, layout }: Pick<SavedFile, 'revision' | 'layout'>): number =>
  layout === undefined ? revision : revision - 1;

interface Opening {
  readonly header: SnapshotHeader | undefined;
  readonly administration: Administration;
  readonly leases: readonly ImportedLease[];
}

/** Reads the chunks that precede the keys. */
async function openingOf(chunks: AsyncIterable<Uint8Array>): Promise<Opening> {
  const [bytes, leases] = [new Array<Uint8Array>(), new Array<ImportedLease>()];
  let header: SnapshotHeader | undefined;
  for await (const chunk of chunks) {
    const content = decodeChunk(chunk);
    if (content.kind === 'header') header = content.header;
    else if (content.kind === 'administration') bytes.push(Buffer.from(content.bytes));
    else if (content.kind === 'leases') leases.push(...content.leases);
    else if (!['sessions', 'requests', 'borders'].includes(content.kind)) break;
  }
  return { header, leases, administration: decodeAdministration(Buffer.concat(bytes)) };
}

async function* chunksOf(path: string): AsyncGenerator<Uint8Array> {
  const file = await nodeDisk(dirname(resolve(path))).open(basename(path));
  try {
    yield* (await readSnapshot(file, path)).chunks;
  } finally {
    await file.close();
  }
}

async function* presentKeys(path: string): AsyncGenerator<ImportedChange> {
  const found: Version[] = [];
  const state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  const builder = state.builder((revisions, leases) => {
    const tally = tallyFor(revisions, leases, ({ limits }) => emptyStore(limits));
    const count = tally.add.bind(tally);
    tally.add = (kind, version): void => {
      count(kind, version);
      if (kind === 'newest' && !isTombstone(version)) found.push(version);
    };
    return tally;
  });
  for await (const chunk of chunksOf(path)) {
    builder.take(chunk);
    for (const version of found.splice(0)) yield { ...version, modRevision: revisionOf(version) };
  }
  builder.finish();
}

type Content = Omit<SavedFile, 'path'>;

async function openOwn(path: string): Promise<Content> {
  const { header, administration, leases } = await openingOf(chunksOf(path));
  const { sharding, layout, auth, isImporting } = administration;
  if (isImporting) throw new SnapshotError(`${path} holds an unfinished migration`);
  if (header?.revisions === undefined) throw new SnapshotError(`${path} is older than revisions and shards`);
  return {
    ...{ sharding, layout, auth, leases, revision: header.revisions.revision },
    clusterId: sharding?.rootClusterId ?? header.clusterId ?? '',
    history: historyOf(header, administration),
    quotas: administration.quotas,
    readChanges: (use) => use(presentKeys(path)),
  };
}

async function openingOfEtcd(database: EtcdDatabase): Promise<Opening> {
  const isOwn = await database.isOwn();
  if (isOwn && !database.bolt.hasHash) throw new RangeError('its hash is missing');
  async function* chunks(): AsyncGenerator<Uint8Array> {
    if (isOwn) for await (const { value } of database.bolt.entries(ownBucket)) yield value;
  }
  return openingOf(chunks());
}

async function openOfEtcd(path: string, database: EtcdDatabase, files: Files): Promise<Content> {
  const { header, administration } = await openingOfEtcd(database);
  const { layout } = administration;
  let revision = await database.compactRevision();
  // A backup of several groups has no history.
  if (layout === undefined)
    for await (const { modRevision } of database.changes()) revision = Math.max(revision, modRevision);
  return {
    ...{ sharding: undefined, layout, revision, clusterId: header?.clusterId ?? '' },
    history: historyOf(header, administration),
    quotas: administration.quotas,
    auth: await database.auth(),
    leases: await database.leases(),
    readChanges: (use) =>
      withFile(path, async (file) => use((await EtcdDatabase.open(file)).changes()), files),
  };
}

/** Reads only the start of a file, and verifies nothing. */
export const savedOpening = (path: string, files = nodeFiles): Promise<Opening> =>
  withFile(
    path,
    async (file) => {
      const database = (await isBoltFile(file)) ? await EtcdDatabase.open(file, false) : undefined;
      return database ? openingOfEtcd(database) : openingOf(chunksOf(path));
    },
    files,
  );

export const savedAdministration = async (path: string): Promise<Administration> =>
  (await savedOpening(path)).administration;

/** @throws SnapshotError */
export async function openSavedFile(path: string, files = nodeFiles): Promise<SavedFile> {
  const content = await explained(path, () =>
    withFile(
      path,
      async (file) =>
        (await isBoltFile(file))
          ? openOfEtcd(path, await EtcdDatabase.open(file, false), files)
          : openOwn(path),
      files,
    ),
  );
  return { ...content, path, readChanges: (use) => explained(path, () => content.readChanges(use)) };
}
