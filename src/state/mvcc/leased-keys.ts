/**
 * Reads the keys that a lease has at one revision, while the store changes. The rows of a lease in the state file have no history, and a
 * commit deletes the row of each key that it changes. These keys are therefore found in the later changes instead.
 */

import { ReadExpired } from '../../runtime/table.js';
import type { Steps } from '../../runtime/time-slices.js';
import { extraRowsOf } from './disk/key-index.js';
import type { VersionedStore } from './store.js';
import type { LeaseId } from './version.js';

/** Adds empty steps after each long key, so that the number of steps measures the work. */
export function* withLongSteps(keys: Steps<string>): Generator<string | undefined> {
  for (const key of keys) {
    yield key;
    for (let rest = extraRowsOf(key ?? ''); rest > 0; rest -= 1) yield undefined;
  }
}

/** The keys of a lease at this call, in no particular order. One that changes meanwhile can occur twice. The steps throw `ReadExpired`. */
export function leasedKeys(store: VersionedStore, id: LeaseId): Steps<string> {
  const { revision } = store;
  const reader = store.backend.frozen();
  const { stored } = reader;
  const storedRevision = stored?.progress.revision;
  const recent = [...store.leases.recentCandidates(id)];
  const ifAttached = (key: string): string | undefined =>
    reader.get(key, { revision })?.lease === id ? key : undefined;
  const hold = (): void => {
    if (!reader.hold()) throw new ReadExpired();
  };
  function* steps(): Steps<string> {
    for (const key of recent) yield ifAttached(key);
    if (stored === undefined) return;
    for (const key of stored.leasedKeys(id, storedRevision)) {
      hold();
      if (reader.isInMemory(key)) yield undefined;
      else yield reader.mayBeDeleted(key) ? ifAttached(key) : key;
    }
    hold();
    const lastRevision = store.revision;
    if (lastRevision === revision) return;
    for (const { change, before } of store.backend.frozen().changes(revision + 1, 0, 0)) {
      if (change.modRevision > lastRevision) return;
      hold();
      yield before?.lease === id && before.modRevision <= revision ? before.key : undefined;
    }
  }
  return withLongSteps(steps());
}
