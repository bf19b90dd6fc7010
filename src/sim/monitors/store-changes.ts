import { WatchHistory } from '../../api/etcd/watch-history.js';
import type { Sighting, WatchRecord } from '../../check/versioned/history.js';
import { Entry, type Change } from '../../client/store/requests.js';
import type { StoreEvent } from '../../state/mvcc/history.js';
import { withPrefix } from '../../state/mvcc/key-range.js';
import { isTombstone, type Version } from '../../state/mvcc/version.js';
import type { ReadView } from '../../state/reads/read-view.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import { Listeners } from '../../runtime/events.js';

/** Prefix of the keys that only the clients for transactions use. */
export const storePrefix = 'versioned/';
/** Prefix of the keys with leases. */
export const leasedPrefix = 'leased/';
/** Prefix of the keys that an earlier release has written. Its log names no callers. */
export const earlierPrefix = 'earlier/';

/**
 * All changes of the versioned store, as the first replica applied them. Shows which writes without an answer ran, even if no client
 * watched then.
 */
export class StoreChanges {
  readonly applied = new Listeners<[StoreEvent]>();
  readonly #changes: { at: number; change: Change }[] = [];
  readonly #leasedChanges: { at: number; change: Change }[] = [];
  /** Those that exist now. */
  readonly #leasedKeys = new Set<string>();
  readonly #compactions: Sighting[] = [];
  #first: number | undefined;
  #revision = 0;

  constructor(private readonly nowMs: () => number) {}

  /** The revision with which the cluster began; undefined before it has a versioned store. */
  get firstRevision(): number | undefined {
    return this.#first;
  }

  get compactions(): readonly Sighting[] {
    return this.#compactions;
  }

  get record(): WatchRecord {
    const fromRevision = (this.#first ?? 0) + 1;
    return { client: 'replicas', keys: { prefix: storePrefix }, fromRevision, changes: this.#changes };
  }

  get leasedChanges(): WatchRecord['changes'] {
    return this.#leasedChanges;
  }

  get leasedKeys(): ReadonlySet<string> {
    return this.#leasedKeys;
  }

  /** The last revision that was reported. */
  get revision(): number {
    return this.#revision;
  }

  /** For replicas that start from copies of disks, and replay what is known already. */
  skipThrough(revision: number): void {
    this.#first = revision;
    this.#revision = revision;
  }

  /** Must be called with each replica when it starts. */
  follow(replica: Pick<ServiceBackend, 'view' | 'stateChanged'>): void {
    // One slot can write more than the history holds.
    let history: WatchHistory | undefined;
    const observe = () => {
      const versions = replica.view();
      if (!versions.isAvailable) return;
      history ??= new WatchHistory(versions.history, { now: this.nowMs });
      history.follow(versions.history);
      this.#observe(versions, history);
      history.release(Infinity);
    };
    replica.stateChanged.add(observe);
    observe();
  }

  #observe(versions: ReadView, history: WatchHistory): void {
    if (this.#first === undefined) {
      this.#first = this.#revision = versions.revision;
      for (const { key } of versions.range(withPrefix(leasedPrefix))) this.#leasedKeys.add(key);
    }
    const at = this.nowMs();
    const { revision, compactRevision } = versions;
    if (compactRevision > (this.#compactions.at(-1)?.revision ?? 0))
      this.#compactions.push({ at, revision: compactRevision });
    if (revision <= this.#revision) return;
    if (history.firstRevision > this.#revision + 1)
      throw new RangeError(`no replica has reported the changes starting at revision ${this.#revision + 1}`);
    for (const event of history.changes(this.#revision + 1, 0)) {
      this.applied.emit(event);
      const { key } = event.change;
      if (key.startsWith(storePrefix)) this.#changes.push({ at, change: changeOf(event) });
      if (!key.startsWith(leasedPrefix)) continue;
      this.#leasedChanges.push({ at, change: changeOf(event) });
      if (isTombstone(event.change)) this.#leasedKeys.delete(key);
      else this.#leasedKeys.add(key);
    }
    this.#revision = revision;
  }
}

const entryOf = ({ key, value, modRevision, origin, createRevision, version }: Version): Entry =>
  new Entry({
    ...{ key: fromBinaryString(key).toString(), bytes: fromBinaryString(value) },
    ...{ revision: origin?.revision ?? modRevision, createRevision, version },
  });

export function changeOf({ change, before }: StoreEvent): Change {
  const previous = before && entryOf(before);
  return isTombstone(change)
    ? {
        ...{ kind: 'delete', key: fromBinaryString(change.key).toString() },
        ...{ revision: change.modRevision, previous },
      }
    : { kind: 'put', entry: entryOf(change), previous };
}
