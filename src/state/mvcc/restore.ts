import { bulkLoad } from 'sorted-btree/extended/bulkLoad.js';
import { HashSum, type Hash64 } from '../../runtime/hash.js';
import { History, historyLimitRevisions, type HistoryLimits } from './history.js';
import { Leases } from './leases.js';
import { compareKeys, VersionedStore, type StoreCounters, type StoreRevisions } from './store.js';
import { isTombstone, liveBytesOf, type Version } from './version.js';

/** Entries of a node in the B-tree. */
const nodeSize = 32;

/** Builds a store from the content of a `StoreView`. Much faster than repeating the changes. */
export class StoreBuilder implements StoreCounters {
  readonly revision: number;
  readonly compactRevision: number;
  readonly historyRevision: number;
  readonly limits: HistoryLimits;
  readonly #keys: string[] = [];
  readonly #newest: Version[] = [];
  readonly #superseded: Version[] = [];
  /** The changes of each revision from `historyRevision` on. Most revisions have one. */
  readonly #changes: (Version | Version[] | undefined)[];
  readonly #sum = new HashSum();
  #keyCount = 0;
  #liveBytes = 0;

  constructor(
    { revision, compactRevision, historyRevision, limits }: StoreRevisions,
    readonly leases: Leases,
  ) {
    this.revision = revision;
    this.compactRevision = compactRevision;
    this.historyRevision = historyRevision;
    this.limits = limits;
    const count = revision - historyRevision + 1;
    if (count < 0 || count > historyLimitRevisions) {
      throw new RangeError(`there cannot be a history from revision ${historyRevision} to ${revision}`);
    }
    this.#changes = new Array<Version | undefined>(count);
  }

  get versionCount(): number {
    return this.#newest.length + this.#superseded.length;
  }

  get sum(): Hash64 {
    return this.#sum;
  }

  /**
   * Adds a version.
   * @param kind the newest versions must be added in order of their keys, the others in the order of `StoreView.superseded`
   */
  add(kind: 'newest' | 'superseded', version: Version): void {
    if (kind === 'newest') {
      this.#keys.push(version.key);
      this.#newest.push(version);
      if (!isTombstone(version)) this.#keyCount += 1;
      this.#liveBytes += liveBytesOf(version);
      if (version.lease !== undefined) this.leases.attach(version.lease, version.key);
    } else {
      this.#superseded.push(version);
    }
    this.#sum.add(version);
    if (version.modRevision >= this.historyRevision) this.#addChange(version);
  }

  /** @throws Error if the versions do not belong together */
  finish(): VersionedStore {
    const { revision, compactRevision, leases, versionCount, sum } = this;
    return new VersionedStore({
      ...{ revision, compactRevision, leases, versionCount, sum },
      newest: bulkLoad(this.#keys, this.#newest, nodeSize, compareKeys),
      history: this.#history(),
      keyCount: this.#keyCount,
      liveBytes: this.#liveBytes,
    });
  }

  #addChange(version: Version): void {
    const { modRevision, index } = version;
    if (modRevision > this.revision) throw new Error(`revision ${modRevision} is above ${this.revision}`);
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
      // Deletions and further puts end a version. The first put of a key follows a tombstone or nothing.
      const endsVersion = change.version !== 1;
      const isSuperseded = candidate?.key === change.key && isTombstone(candidate) !== endsVersion;
      if (endsVersion && !isSuperseded)
        throw new Error(`version ${change.version} of a key has no predecessor`);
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

/**
 * Returns a store with the same keys and leases, whose revision is higher by `bump` and whose earlier revisions are compacted. Its
 * history begins at the new revision, so neither memory nor snapshots depend on the size of the bump.
 * @param bump at least 1
 */
export function bumpedStore(store: VersionedStore, bump: number): VersionedStore {
  const view = store.view();
  const revision = view.revision + bump;
  const leases = new Leases(view.leases.lastRenewal);
  for (const lease of view.leases.entries()) leases.restore(lease);
  const builder = new StoreBuilder(
    { ...view, revision, compactRevision: revision, historyRevision: revision },
    leases,
  );
  for (const version of view.newest()) if (!isTombstone(version)) builder.add('newest', version);
  return builder.finish();
}
