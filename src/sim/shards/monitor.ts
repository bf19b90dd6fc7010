import type { Sharding } from '../../../gen/synod/shard/v1/state.js';
import type { Change } from '../../client/store/requests.js';
import type { Replica } from '../../replica/replica.js';
import type { StoreEvent } from '../../state/mvcc/history.js';
import { oneKey } from '../../state/mvcc/key-range.js';
import type { VersionedStore } from '../../state/mvcc/store.js';
import { isTombstone, live, revisionOf, type Version } from '../../state/mvcc/version.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { servesKey } from '../../state/shards/ownership.js';
import { partAt } from '../../state/shards/search.js';
import type { Simulation } from '../core/simulation.js';
import { changeOf, leasedPrefix } from '../monitors/store-changes.js';

export const movingPrefix = 'moving/';
/** The keys of the transactions that move, which are one unit. */
export const unitPrefix = `${movingPrefix}unit/`;

interface KeyRecord {
  readonly writes: { readonly revision: number; readonly text: string }[];
  /** The highest revision that a group has had while it served the key. */
  closed: number;
}

const textOf = (version: Version | undefined): string =>
  version
    ? `${version.value} (${version.createRevision}, ${revisionOf(version)}, ${version.version})`
    : 'nothing';

function hasVersionOf({ backend, historyRevision }: VersionedStore, key: string): boolean {
  const { reader } = backend;
  const [newest] = reader.steps(oneKey(key), undefined);
  return (
    newest !== undefined &&
    !reader.isErased(newest) &&
    (!isTombstone(newest) || newest.modRevision >= historyRevision)
  );
}

/** Compares the groups with each other, and with every write that one of them has applied. */
export class ShardMonitor {
  readonly unitChanges: { readonly at: number; readonly change: Change }[] = [];
  readonly leasedChanges: { readonly at: number; readonly change: Change }[] = [];
  /** The changes of all keys with `movingPrefix`, in the order in which they were applied. */
  readonly movingChanges: Change[] = [];
  /** The lease of each key that has one now. */
  readonly #leases = new Map<string, string>();
  readonly #keys = new Map<string, KeyRecord>();
  /** The group that has written at each revision. */
  readonly #writers = new Map<number, number>();
  /** The most recent state of each group. */
  readonly #latest = new Map<number, { readonly slot: number; readonly sharding: Sharding }>();
  compactRevision = 0;

  constructor(private readonly simulation: Simulation) {}

  /** Must be called once for each change in a group. */
  onChange(group: number, event: StoreEvent): void {
    const { key, modRevision: revision, origin, lease } = event.change;
    if (origin !== undefined) return;
    const record = this.#keys.get(key) ?? { writes: [], closed: 0 };
    this.#keys.set(key, record);
    if ((this.#writers.get(revision) ?? group) !== group)
      this.#report('no two writes share a revision', `two groups wrote at ${revision}`);
    if (revision <= record.closed)
      this.#report(
        'the revisions of a key rise',
        `${key} was written at ${revision}, after ${record.closed}`,
      );
    this.#writers.set(revision, group);
    record.writes.push({ revision, text: textOf(live(event.change)) });
    const seen = { at: this.simulation.time.nowMs, change: changeOf(event) };
    if (key.startsWith(movingPrefix)) this.movingChanges.push(seen.change);
    if (key.startsWith(unitPrefix)) this.unitChanges.push(seen);
    if (key.startsWith(leasedPrefix)) this.leasedChanges.push(seen);
    if (lease === undefined) this.#leases.delete(key);
    else this.#leases.set(key, lease);
  }

  get leasedKeys(): ReadonlySet<string> {
    return new Set(this.#leases.keys());
  }

  /** Must be called with each replica when it starts. */
  follow(group: number, replica: Replica): void {
    const { state } = replica.group.options;
    let checked: readonly unknown[] = [];
    state.changed.add(() => {
      const {
        versions: store,
        applied: slot = -1,
        administration: { sharding },
      } = state;
      if (sharding === undefined) return;
      if (slot > (this.#latest.get(group)?.slot ?? -1)) this.#onLatest(group, slot, sharding, store);
      const inputs = [sharding.holdings, store, store.backend.reader.stored?.progress];
      if (inputs.some((input, index) => input !== checked[index])) this.#checkHistory(sharding, store);
      checked = inputs;
    });
  }

  /** Why the keys are not at rest in their owners alone. */
  unsettledReason(replicas: readonly Replica[]): string | undefined {
    const map = mapOf(this.#latest.get(1)?.sharding);
    if (map.moves.length > 0) return `the move ${JSON.stringify(map.moves[0])} has not completed`;
    for (const {
      group: { sharding },
      versions,
    } of replicas) {
      if (sharding === undefined || sharding.group === 0) continue;
      if (mapOf(sharding).version !== map.version) return `group ${sharding.group} has an old map`;
      const [root] = replicas;
      if (sharding.compacted !== root?.group.sharding?.compacted)
        return `group ${sharding.group} lacks the last compaction`;
      if (versions.revision !== root?.versions.revision) return `group ${sharding.group} is not level`;
      for (const { id } of versions.leases.view().entries())
        if (root.versions.leases.get(id) === undefined) return `group ${sharding.group} keeps lease ${id}`;
      for (const key of this.#keys.keys()) {
        const isOwner = partAt(map.shards, key).group === sharding.group;
        if (isOwner !== servesKey(sharding, key))
          return `group ${sharding.group} and the map disagree on ${key}`;
        if (!isOwner && hasVersionOf(versions, key))
          return `group ${sharding.group} keeps ${key}, or its history`;
      }
    }
    return undefined;
  }

  #onLatest(group: number, slot: number, sharding: Sharding, store: VersionedStore): void {
    this.#latest.set(group, { slot, sharding });
    this.compactRevision = Math.max(this.compactRevision, store.compactRevision);
    for (const [key, lease] of group === 1 ? this.#leases : [])
      if (store.leases.get(lease) === undefined)
        this.#report('no key outlives its lease', `${key} still exists`);
    for (const [key, record] of this.#keys) {
      if (!servesKey(sharding, key)) continue;
      record.closed = Math.max(record.closed, store.revision);
      for (const [other, latest] of this.#latest)
        if (other !== group && servesKey(latest.sharding, key))
          this.#report('one group serves a key', `${group} and ${other} serve ${key}`);
    }
  }

  #checkHistory(sharding: Sharding, store: VersionedStore): void {
    for (const [key, { writes }] of this.#keys) {
      if (!servesKey(sharding, key)) continue;
      const oldest = Math.max(store.compactRevision, partAt(sharding.holdings, key).oldest);
      if (oldest > this.compactRevision)
        this.#report('only a compaction loses history', `that of ${key} begins at ${oldest}`);
      for (const revision of [oldest, ...writes.map((write) => write.revision)]) {
        if (revision < oldest || revision > store.revision) continue;
        const expected = writes.findLast((write) => write.revision <= revision)?.text ?? textOf(undefined);
        const found = textOf(store.get(key, { revision }));
        if (found !== expected)
          this.#report(
            'keys move with their history',
            `group ${sharding.group} has ${key} = ${found} at ${revision}; expected: ${expected}`,
          );
      }
    }
  }

  #report(check: string, message: string): void {
    this.simulation.reportViolation(check, message);
  }
}
