// The steps that fill the store.

import type { Administration } from '../administration.js';
import type { ImportAction, ImportedLease } from './steps.js';
import { untilCompacted } from '../mvcc/history.js';
import { importRevision, storeForImport } from '../mvcc/import.js';
import type { VersionedStore } from '../mvcc/store.js';
import type { StateVersion } from '../versions.js';

export interface ImportTarget {
  readonly administration: Administration;
  readonly store: VersionedStore;
}

/** Applies the complete revisions of a step, and holds back the rest. Returns a problem if the changes do not continue the store. */
export function importChanges(
  store: VersionedStore,
  { importedPart, ...administration }: Administration,
  { changes: added, isComplete }: Extract<ImportAction, { kind: 'changes' }>,
  { importsInParts }: StateVersion,
): Administration | string {
  const changes = administration.pending.concat(added);
  let start = 0;
  for (let end = 1; end < changes.length + Number(isComplete); end += 1) {
    if (changes[end]?.modRevision === changes[start]?.modRevision) continue;
    const result = importRevision(store, changes.slice(start, end), start === 0 ? importedPart : undefined);
    if (typeof result === 'string') return result;
    start = end;
  }
  if (isComplete) store.advance(store.compactRevision);
  const isLongerThanStep = start === 0 && administration.pending.length > 0;
  if (!isLongerThanStep || !importsInParts) return { ...administration, pending: changes.slice(start) };
  // The last change stays pending, and so marks its revision as incomplete.
  const part = importRevision(store, changes.slice(0, -1), importedPart);
  if (typeof part === 'string') return part;
  return { ...administration, pending: changes.slice(-1), ...(part && { importedPart: part }) };
}

export function importLease({ leases }: VersionedStore, { id, ttlSeconds }: ImportedLease): void {
  const present = leases.get(id);
  if (ttlSeconds > 0) leases.renew(id, ttlSeconds);
  else if (present !== undefined) leases.remove(present);
}

/** Gives each lease its full time to live, and voids the expiries that are on their way. */
export function renewAll(store: VersionedStore): void {
  for (const lease of store.leases.view().entries()) importLease(store, lease);
}

/** An empty store that is closed to clients. */
export const emptied = ({ administration, store }: ImportTarget, compactRevision: number): ImportTarget => ({
  administration: {
    ...administration,
    fence: administration.fence + 1,
    isImporting: true,
    pending: [],
    importedPart: undefined,
    source: administration.source && { ...administration.source, isProven: false },
  },
  store: storeForImport(compactRevision, store.limits, store.leases.lastRenewal),
});

/** Has the effects of a client's compaction. */
export function compactCopy(target: ImportTarget, revision: number): ImportTarget | string {
  const { administration, store } = target;
  if (administration.pending.length > 0 || revision > store.revision)
    return 'the compaction is ahead of the copy';
  if (revision <= store.compactRevision) return target;
  store.raiseHistoryLimit(untilCompacted);
  store.compact(revision);
  store.dropLargeCompactedRevision();
  return target;
}
