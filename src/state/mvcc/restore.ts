import { bulkLoad } from 'sorted-btree/extended/bulkLoad.js';
import { History } from './history.js';
import type { Leases } from './leases.js';
import { compareKeys, VersionedStore, type StoreRevisions } from './store.js';
import { follows, StoreTally, type VersionSink } from './tally.js';
import type { Version } from './version.js';

/** Entries of a node in the B-tree. */
const nodeSize = 32;

/** Builds a store from the content of a `StoreView`. Much faster than repeating the changes. */
export class StoreBuilder extends StoreTally implements VersionSink {
  readonly #keys: string[] = [];
  readonly #newest: Version[] = [];
  readonly #superseded: Version[] = [];
  /** The versions from `historyRevision` on. */
  readonly #changes: Version[] = [];

  constructor(revisions: StoreRevisions, leases: Leases) {
    super(revisions, leases);
    const { revision, historyRevision } = revisions;
    if (historyRevision > revision + 1)
      throw new RangeError(`there cannot be a history from revision ${historyRevision} to ${revision}`);
  }

  override add(kind: 'newest' | 'superseded', version: Version): void {
    super.add(kind, version);
    if (kind === 'newest') {
      this.#keys.push(version.key);
      this.#newest.push(version);
      if (version.lease !== undefined) this.leases.attach(version.lease, version.key);
    } else {
      this.#superseded.push(version);
    }
    if (version.modRevision >= this.historyRevision) this.#changes.push(version);
  }

  /** @throws Error if the versions do not belong together */
  finish(): VersionedStore {
    const { revision, compactRevision, leases, versionCount, sum, keyCount, liveBytes } = this;
    return new VersionedStore({
      ...{ revision, compactRevision, leases, versionCount, sum, keyCount, liveBytes },
      newest: bulkLoad(this.#keys, this.#newest, nodeSize, compareKeys),
      history: this.#history(),
    });
  }

  /** Repeats the changes in order, and assigns to each the version that it superseded. */
  #history(): History {
    let next = 0;
    this.#changes.sort((one, other) => one.modRevision - other.modRevision || one.index - other.index);
    for (const change of this.#changes) {
      const chunk = this.chunkOf(change);
      const candidate = this.#superseded[next];
      const isSuperseded = follows(change, candidate);
      if (isSuperseded) next += 1;
      chunk.add(change, isSuperseded ? candidate : undefined);
    }
    if (next < this.#superseded.length) throw new Error('a version has no successor');
    return new History(this.historyRevision, this.limits, this.chunks);
  }
}
