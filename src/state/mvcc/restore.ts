import { bulkLoad } from 'sorted-btree/extended/bulkLoad.js';
import { History } from './history.js';
import type { Leases } from './leases.js';
import { compareKeys, VersionedStore, type StoreRevisions } from './store.js';
import { follows, StoreTally, type VersionSink } from './tally.js';
import type { Version } from './version.js';

/** More revisions than any heap can hold. */
const historyLimitRevisions = 2 ** 27;

/** Entries of a node in the B-tree. */
const nodeSize = 32;

/** Builds a store from the content of a `StoreView`. Much faster than repeating the changes. */
export class StoreBuilder extends StoreTally implements VersionSink {
  readonly #keys: string[] = [];
  readonly #newest: Version[] = [];
  readonly #superseded: Version[] = [];
  /** The changes of each revision from `historyRevision` on. Most revisions have one. */
  readonly #changes: (Version | Version[] | undefined)[];

  constructor(revisions: StoreRevisions, leases: Leases) {
    super(revisions, leases);
    const { revision, historyRevision } = revisions;
    const count = revision - historyRevision + 1;
    if (count < 0 || count > historyLimitRevisions) {
      throw new RangeError(`there cannot be a history from revision ${historyRevision} to ${revision}`);
    }
    this.#changes = new Array<Version | undefined>(count);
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
    if (version.modRevision >= this.historyRevision) this.#addChange(version);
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

  #addChange(version: Version): void {
    const { modRevision, index } = version;
    const position = modRevision - this.historyRevision;
    const present = this.#changes[position];
    if (present === undefined && index === 0) {
      this.#changes[position] = version;
      return;
    }
    const changes = Array.isArray(present) ? present : present === undefined ? [] : [present];
    changes[index] = version;
    this.#changes[position] = changes;
  }

  /** Repeats the changes in order, and assigns to each the version that it superseded. */
  #history(): History {
    const history = new History(this.historyRevision, this.limits);
    let next = 0;
    const add = (change: Version | undefined) => {
      if (change === undefined) throw new Error('a change is missing');
      const candidate = this.#superseded[next];
      const isSuperseded = follows(change, candidate);
      if (isSuperseded) next += 1;
      history.add(change, isSuperseded ? candidate : undefined);
    };
    for (let position = 0; position < this.#changes.length; position += 1) {
      const changes = this.#changes[position];
      if (changes === undefined) continue;
      history.begin(this.historyRevision + position);
      // A for-of loop also visits missing changes.
      if (Array.isArray(changes)) for (const change of changes) add(change);
      else add(changes);
    }
    if (next < this.#superseded.length) throw new Error('a version has no successor');
    return history;
  }
}
