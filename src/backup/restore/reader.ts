/** What a restore needs of a snapshot file. synod-reader.ts and etcd-reader.ts provide it, and no other step knows the formats. */

import type { StateFileOptions } from '../../replica/state-file/incoming.js';
import type { Administration } from '../../state/administration.js';
import { decodeAdministration } from '../../state/codec/administration-wire.js';
import type { HistoryName } from '../../state/history-id.js';
import type { ImportedLease } from '../../state/import/steps.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import type { ImportedChange } from '../../state/mvcc/import.js';
import type { SavedPart } from '../../state/shards/restore.js';
import type { SnapshotHeader } from '../../state/chunks/format.js';
import { decodeChunk } from '../../state/snapshot/wire.js';

export interface SnapshotReader {
  /** Reads only the start of the file, and verifies nothing. */
  opening(): Promise<Opening>;
  /** Reads what a selection of keys needs. The result stays usable when the file is closed. */
  content(): Promise<SavedContent>;
  /** Fills a new state with the whole file, including its history, and verifies it. */
  load(target: LoadTarget, options: LoadOptions): Promise<Loaded>;
}

export interface LoadOptions {
  /** A snapshot of Synod or of etcd. */
  readonly path: string;
  /** Accepts a file in etcd's format whose hash is missing or wrong. */
  readonly skipsHashCheck?: boolean;
  /** Called with the number of bytes read from the file so far, and then with those written to the directory. */
  readonly onProgress?: (bytes: number, phase: 'reading' | 'writing') => void;
}

export interface LoadTarget {
  readonly state: KeyValueStateMachine;
  /** Takes a state that exceeds the memory. */
  readonly scratch: StateFileOptions | undefined;
  /** Must follow each step of an import, with the bytes so far, so that the state stays within the memory. */
  readonly afterStep: (bytes: number) => Promise<void>;
}

export interface Loaded {
  readonly digest: Uint8Array;
  /** The state has every write of the saved cluster through this revision. 0 for a file that is older than revisions. */
  readonly completeThrough: number;
}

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

export type SavedContent = Omit<SavedFile, 'path'>;

/** The revision whose keys a file has. A backup of several groups names the next one; see api/shards/backup.ts. */
export const heldRevision = ({ revision, layout }: Pick<SavedFile, 'revision' | 'layout'>): number =>
  layout === undefined ? revision : revision - 1;

export interface Opening {
  readonly header: SnapshotHeader | undefined;
  readonly administration: Administration;
  readonly leases: readonly ImportedLease[];
}

/** Reads the chunks that precede the keys. */
export async function openingOf(chunks: AsyncIterable<Uint8Array>): Promise<Opening> {
  const bytes: Uint8Array[] = [];
  const leases: ImportedLease[] = [];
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
