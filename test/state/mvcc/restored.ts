import { Leases } from '../../../src/state/mvcc/leases.js';
import { StoreBuilder } from '../../../src/state/mvcc/restore.js';
import type { VersionedStore } from '../../../src/state/mvcc/store.js';

/** Returns a copy built as from a snapshot. */
export const restored = (store: VersionedStore): VersionedStore => {
  const view = store.view();
  const leases = new Leases(view.leases.lastRenewal);
  for (const lease of view.leases.entries()) leases.restore(lease);
  const builder = new StoreBuilder(view, leases);
  for (const version of view.newest()) builder.add('newest', version);
  for (const version of view.superseded()) builder.add('superseded', version);
  return builder.finish();
};
