// A backup is usually hours behind the archive beside it, so the restore of that file alone would lose writes that still exist.

import { realpath } from 'node:fs/promises';
import { dirname } from 'node:path';
import { heldRevision } from '../restore/reader.js';
import { openSavedFile } from '../restore/saved-file.js';
import { Archive } from './archive.js';
import { LatestStates, settingsVersionOf } from './latest.js';
import { listFiles, suffixes } from './names.js';

export interface Continuation {
  readonly directory: string;
  /** The id of the file's history, if the directory has several. */
  readonly history: string | undefined;
  readonly fileRevision: number;
  /** Equals `fileRevision` if only users or quotas have changed since. */
  readonly latestRevision: number;
}

/** Returns undefined unless an archive in the directory of a file restores a later state of the same history. */
export async function continuationOf(file: string): Promise<Continuation | undefined> {
  // The restore itself reports what is wrong with the file.
  const path = await realpath(file).catch(() => undefined);
  if (path === undefined) return undefined;
  const directory = dirname(path);
  // A file can be readable in a directory that is not.
  const segments = await listFiles(directory, suffixes.revisions).catch(() => []);
  if (segments.length === 0) return undefined;
  const saved = await openSavedFile(path).catch(() => undefined);
  if (saved === undefined) return undefined;
  const archive = await Archive.open(directory);
  const states = await LatestStates.in(archive);
  const history = await states.historyOfFile(path);
  const latest = history && (await states.find(history));
  if (history === undefined || latest === undefined) return undefined;

  // An empty store is at revision 1, which a file in etcd's format does not record.
  const fileRevision = Math.max(heldRevision(saved), 1);
  const latestRevision = latest.file.revision;
  // A later backup that no archive leads to is just another file, which the operator has not chosen.
  const hasLaterWrites = Math.min(latestRevision, archive.of(history).highestRevision) > fileRevision;
  const hasLaterSettings =
    latest.moment?.revision === fileRevision && settingsVersionOf(latest.file) > settingsVersionOf(saved);
  if (!hasLaterWrites && !hasLaterSettings) return undefined;
  const isOfSeveral = states.histories.length > 1;
  return { directory, history: isOfSeveral ? history.id : undefined, fileRevision, latestRevision };
}
