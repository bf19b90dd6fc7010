import type { HistoryLimits } from '../mvcc/history.js';
import { Leases } from '../mvcc/leases.js';
import { StoreBuilder } from '../mvcc/restore.js';
import { compareKeys } from '../mvcc/store.js';
import { versionOf } from '../mvcc/version.js';
import type { StateStore } from '../texts/text-store.js';
import { VersionedTexts } from '../texts/versioned-texts.js';
import { utf8Of } from '../codec/write-decoder.js';

/** The entries come from revision 1. Revision 2 is the upgrade, which changes nothing. There is no earlier history. */
const upgradeRevision = 2;

/** Converts the store of state version 3 for state version 4. Takes about a second for a million keys. */
export function versionedStoreOf(store: StateStore, limits: HistoryLimits): VersionedTexts {
  const counters = {
    revision: upgradeRevision,
    compactRevision: upgradeRevision,
    historyRevision: upgradeRevision,
    limits,
  };
  const builder = new StoreBuilder(counters, new Leases());
  const versions = Array.from(store.texts(), ([name, text]) => {
    const key = utf8Of(name);
    return versionOf(key.text, key, utf8Of(text), 1, 1, 0, 1, undefined);
  });
  // The orders of UTF-16 and UTF-8 differ only above U+D7FF, so this mostly checks the order.
  versions.sort((one, other) => compareKeys(one.key, other.key));
  for (const version of versions) builder.add('newest', version);
  return new VersionedTexts(builder.finish());
}
