// etcd's hash of its keys is a CRC-32C over the entries of the bucket `key` up to a revision. Of the entries that a compaction has
// passed, only those count that are still the current version of their key at that revision.

import crc32c from 'crc-32/crc32c.js';
import { TextMap } from '../runtime/text-map.js';
import type { Entry } from './bolt-format.js';
import { changeOf, type EtcdDatabase } from './database.js';
import { compactionMarks, noCompaction, revisionKeyBytes, type KeysHash } from './messages.js';

export class MissingRevision extends Error {
  override readonly name = 'MissingRevision';
}

/** The messages begin with those of etcd. @param wanted 0 for the latest @throws MissingRevision */
export function requireRevision(
  wanted: number,
  { compactRevision, revision }: { readonly compactRevision: number; readonly revision: number },
): void {
  if (wanted > 0 && wanted < compactRevision)
    throw new MissingRevision(`mvcc: required revision has been compacted; the oldest is ${compactRevision}`);
  if (wanted > revision)
    throw new MissingRevision(`mvcc: required revision is a future revision; the latest is ${revision}`);
}

const revisionOf = ({ key }: Entry): number => Number(key.readBigUInt64BE());
const isDeletion = ({ key }: Entry): boolean => key.length > revisionKeyBytes;
/** etcd reads the empty entry of a bumped revision as a version of the empty key. */
const keyOf = (entry: Entry): string => changeOf(entry)?.key ?? '';

/** Visits the entries up to a revision, and returns the last revision that it has read. */
async function scan(
  { bolt }: EtcdDatabase,
  through: number,
  visit: (entry: Entry, position: number) => void,
): Promise<number> {
  let revision = 1;
  let position = 0;
  for await (const entries of bolt.leaves('key'))
    for (const entry of entries) {
      revision = revisionOf(entry);
      if (revision > through) return revision;
      visit(entry, position);
      position += 1;
    }
  return revision;
}

/** @param revision 0 for the latest @throws MissingRevision */
export async function hashDatabase(database: EtcdDatabase, revision: number): Promise<KeysHash> {
  const meta = await database.fields('meta');
  const isCompacted = compactionMarks.some((mark) => meta.has(mark));
  const compactRevision = isCompacted ? await database.compactRevision() : noCompaction;

  const currentPositions = new TextMap<number>();
  const lastRead = await scan(database, revision || Infinity, (entry, position) => {
    if (isDeletion(entry)) currentPositions.delete(keyOf(entry));
    else currentPositions.set(keyOf(entry), position);
  });
  const reached = Math.max(lastRead, compactRevision);
  requireRevision(revision, { compactRevision, revision: reached });

  const counts = (entry: Entry, position: number): boolean => {
    if (revisionOf(entry) > compactRevision) return true;
    if (currentPositions.size > 0) return currentPositions.get(keyOf(entry)) === position;
    // If no key exists at the revision, etcd omits only the deletions of the compact revision itself.
    return revisionOf(entry) < compactRevision || !isDeletion(entry);
  };
  const hashRevision = revision || reached;
  let hash = crc32c.bstr('key');
  await scan(database, hashRevision, (entry, position) => {
    if (counts(entry, position)) hash = crc32c.buf(entry.value, crc32c.buf(entry.key, hash));
  });
  return { hash: hash >>> 0, hashRevision, compactRevision };
}
