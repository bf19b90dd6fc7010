import type { User } from '../api/access/policy.js';
import { endOf, oneKey, unlimited, withPrefix, type KeyRange } from '../state/mvcc/key-range.js';
import { laneCount } from '../state/mvcc/lanes.js';
import { isTimed } from '../state/mvcc/leases.js';
import type { ReadView } from '../state/reads/read-view.js';
import { revisionOf, isTombstone, type LeaseId, type Version } from '../state/mvcc/version.js';
import type { KeyChange, KeyDetail, KeyRow, LeaseView, StoreQuery, StoreView } from './protocol.js';
import { TextMap } from '../runtime/text-map.js';

export type Rights = Pick<User, 'read' | 'write'>;

/** These bound the work of one query, however large and busy the store is. */
const limits = {
  rows: 300,
  countedInFolder: 1000,
  countedInAll: 5000,
  previewBytes: 80,
  valueBytes: 64 * 1024,
  history: 8,
  scannedChanges: 2000,
  changes: 7,
  leases: 20,
  scannedLeases: 200,
  keysOfLease: 3,
  lockQueue: 200,
};

/** More changes of one folder in one reply are reported by their number. */
const separateChanges = 3;

function take<Item>(items: Iterable<Item>, count: number): Item[] {
  const taken: Item[] = [];
  for (const item of items) if (taken.push(item) >= count) break;
  return taken;
}

const previewOf = ({ value }: Version): string => value.slice(0, limits.previewBytes);
const hexadecimal = (id: LeaseId): string => BigInt.asUintN(64, BigInt(id)).toString(16);

/** Answers one query from the local state, with the keys that a user may read. */
export class StoreReader {
  #countable = limits.countedInAll;

  constructor(
    private readonly store: ReadView,
    private readonly rights: Rights,
    private readonly query: StoreQuery,
  ) {}

  view(remainingMs: (id: LeaseId) => number | undefined): Omit<StoreView, 'replica' | 'writeObstacle'> {
    const { store, query } = this;
    const rows = take(query.prefix === '' ? this.#tree('', 0) : this.#list(), limits.rows + 1);
    const leases = take(this.#leases(remainingMs), limits.leases + 1);
    return {
      revision: store.revision,
      keyCount: this.#readsAll ? store.keyCount : undefined,
      rows: rows.slice(0, limits.rows),
      hasMoreRows: rows.length > limits.rows,
      detail: query.key === undefined ? undefined : this.#detail(query.key),
      changes: this.#changes(),
      leases: leases.slice(0, limits.leases),
      hasMoreLeases: leases.length > limits.leases || store.leases.size > limits.scannedLeases,
    };
  }

  get #readsAll(): boolean {
    // No key is empty, and a role of etcd for all keys begins at the zero byte.
    return this.rights.read.covers({ key: '\0', end: unlimited });
  }

  #mayRead(key: string): boolean {
    return this.rights.read.covers(oneKey(key));
  }

  *#readable(range: KeyRange): Generator<Version> {
    for (const part of this.rights.read.within(range)) yield* this.store.range(part);
  }

  *#list(): Generator<KeyRow> {
    for (const version of this.#readable(withPrefix(this.query.prefix)))
      yield { kind: 'key', key: version.key, depth: 0, preview: previewOf(version) };
  }

  /** Skips each closed folder by one search. */
  *#tree(folder: string, depth: number): Generator<KeyRow> {
    const { end = unlimited } = withPrefix(folder);
    for (let from: string | undefined = folder; from !== undefined;) {
      const [next]: Iterable<Version> = this.#readable({ key: from, end });
      if (next === undefined) return;
      const key = next.key.slice(0, next.key.indexOf('/', folder.length) + 1);
      if (key === '') yield { kind: 'key', key: next.key, depth, preview: previewOf(next) };
      else {
        yield { kind: 'folder', key, depth, ...this.#count(key) };
        if (this.query.openFolders.includes(key)) yield* this.#tree(key, depth + 1);
      }
      from = endOf(key === '' ? oneKey(next.key) : withPrefix(key));
    }
  }

  #count(folder: string): { count: number; hasMore: boolean } {
    const limit = Math.max(1, Math.min(limits.countedInFolder, this.#countable));
    const { length } = take(this.#readable(withPrefix(folder)), limit + 1);
    this.#countable -= length;
    return { count: Math.min(length, limit), hasMore: length > limit };
  }

  *#versions(key: string): Generator<Version> {
    const { store } = this;
    for (
      let version = store.get(key);
      version !== undefined;
      version = store.get(key, revisionOf(version) - 1)
    ) {
      yield version;
      if (revisionOf(version) <= store.compactRevision) return;
    }
  }

  #detail(key: string): KeyDetail | undefined {
    const versions = this.#mayRead(key) ? take(this.#versions(key), limits.history) : [];
    const [newest] = versions;
    if (newest === undefined) return undefined;
    const shown = versions.find((version) => revisionOf(version) === this.query.revision) ?? newest;
    const { value } = shown;
    return {
      key,
      value: value.slice(0, limits.valueBytes),
      valueBytes: value.length,
      revision: revisionOf(shown),
      newestRevision: revisionOf(newest),
      createRevision: newest.createRevision,
      version: newest.version,
      lease: newest.lease && hexadecimal(newest.lease),
      isWritable: this.rights.write.covers(oneKey(key)),
      history: versions.map((version) => ({ revision: revisionOf(version), preview: previewOf(version) })),
    };
  }

  #changes(): KeyChange[] {
    const { store, query } = this;
    const from = Math.max(
      query.changesAfter + 1,
      store.compactRevision,
      store.revision -
        limits.scannedChanges * (store.administration.sharding?.map?.hasLanes ? laneCount : 1) +
        1,
    );
    const groups = new TextMap<Version[]>();
    for (const { change } of take(store.changes(from), limits.scannedChanges)) {
      const { key } = change;
      if (change.origin || !key.startsWith(query.prefix) || !this.#mayRead(key)) continue;
      const name = key.slice(0, key.indexOf('/', query.prefix.length) + 1) || key;
      const group = groups.get(name) ?? [];
      if (group.push(change) === 1) groups.set(name, group);
    }
    const newestOf = (group: readonly Version[]) => group.at(-1)?.modRevision ?? 0;
    return [...groups]
      .sort((one, other) => newestOf(other[1]) - newestOf(one[1]))
      .slice(0, limits.changes)
      .flatMap(([key, group]): KeyChange[] => {
        // The first query covers a long time, in which many changes do not mean a high rate.
        if (query.changesAfter === 0 || group.length <= separateChanges)
          return group.slice(-separateChanges).map(changeOf);
        return [{ kind: 'many', key, revision: newestOf(group), count: group.length }];
      })
      .sort((one, other) => other.revision - one.revision)
      .slice(0, limits.changes);
  }

  *#leases(remainingMs: (id: LeaseId) => number | undefined): Generator<LeaseView> {
    const { leases } = this.store;
    for (const { id, ttlSeconds } of take(leases.view().entries(), limits.scannedLeases).filter(isTimed)) {
      const keys = take(leases.keys(id), limits.keysOfLease + 1);
      if (!this.#readsAll && (keys.length === 0 || !keys.every((key) => this.#mayRead(key)))) continue;
      const lockKey = keys.find((key) => key.endsWith(`/${hexadecimal(id)}`));
      const lock = lockKey === undefined ? undefined : this.#lock(lockKey);
      yield {
        id: hexadecimal(id),
        ttlSeconds,
        remainingMs: remainingMs(id) ?? 0,
        keys: keys.slice(0, limits.keysOfLease).filter((key) => lock === undefined || key !== lockKey),
        hasMoreKeys: keys.length > limits.keysOfLease,
        lock,
      };
    }
  }

  /** A lock is a folder of keys named after their leases. The oldest key holds it. */
  #lock(key: string): LeaseView['lock'] {
    const name = key.slice(0, key.lastIndexOf('/'));
    const range = withPrefix(`${name}/`);
    if (!this.rights.read.covers(range)) return undefined;
    const queue = take(this.store.range(range), limits.lockQueue + 1);
    if (queue.length > limits.lockQueue) return undefined;
    return {
      name,
      isHeld: queue.sort((one, other) => one.createRevision - other.createRevision)[0]?.key === key,
    };
  }
}

function changeOf(version: Version): KeyChange {
  const { key, modRevision: revision } = version;
  return isTombstone(version)
    ? { kind: 'delete', key, revision }
    : { kind: 'put', key, revision, preview: previewOf(version) };
}
