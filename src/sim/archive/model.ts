/**
 * What one history really was, as the first replica to apply each slot had it. The model shares no code with the archive. It places users and
 * leases in simulated time, because they change without a revision.
 */

import type { Replica } from '../../replica/replica.js';
import { byName, initialAuth, type Auth } from '../../state/auth/auth.js';
import type { Lease } from '../../state/mvcc/leases.js';
import { isTombstone, revisionOf, type Version } from '../../state/mvcc/version.js';

/** In simulated time. Both ends are included. */
export interface Interval {
  readonly fromMs: number;
  readonly toMs: number;
}

/** The users and the leases from a time on. */
export interface Setting {
  readonly fromMs: number;
  readonly auth: Auth;
  readonly ttls: ReadonlyMap<string, number>;
}

interface Write {
  readonly atMs: number;
  readonly revision: number;
  readonly key: string;
  /** Undefined for a deletion. */
  readonly text: string | undefined;
}

export const keyText = (version: Version): string =>
  `${version.key}=${version.value} (${version.createRevision}, ${revisionOf(version)}, ${version.version}, lease ${version.lease ?? 0})`;

export const usersText = ({ isEnabled, users, roles }: Auth): string =>
  JSON.stringify({
    isEnabled,
    users: byName(users).map(([name, user]) => [name, ...user.roles].join(':')),
    roles: byName(roles),
  });

export const ttlsOf = (leases: Iterable<Lease>): Map<string, number> =>
  new Map(Array.from(leases, ({ id, ttlSeconds }) => [id, ttlSeconds]));

export class HistoryModel {
  /** As the replicas report it; empty until they do. */
  id = '';
  latestRevision = 1;
  compactRevision = 0;
  readonly beginMs: number;
  /** When the cluster returned to a copy, which has the same id. */
  abandonedMs: number | undefined;
  /** In the order of time. With shards, that is the order of the revisions only for each key. */
  readonly writes: Write[] = [];
  /** Of each lease that has ever existed. The client uses an id only once. */
  readonly ttls = new Map<string, number>();
  readonly #settings: Setting[];
  #slot = -1;

  /** @param original is continued from its present state */
  constructor(
    private readonly nowMs: () => number,
    readonly original?: HistoryModel,
  ) {
    this.beginMs = original?.beginMs ?? nowMs();
    this.#settings = [{ fromMs: this.beginMs, auth: initialAuth, ttls: new Map() }];
    if (original === undefined) return;
    this.id = original.id;
    this.latestRevision = original.latestRevision;
    this.compactRevision = original.compactRevision;
    this.writes = [...original.writes];
    this.ttls = new Map(original.ttls);
    this.#settings = [...original.#settings];
    this.#slot = original.#slot;
  }

  /** Must be called once for each change in any group. */
  onChange(change: Version): void {
    const { key, modRevision: revision, origin } = change;
    if (origin !== undefined) return;
    this.writes.push({
      atMs: this.nowMs(),
      revision,
      key,
      text: isTombstone(change) ? undefined : keyText(change),
    });
    this.latestRevision = Math.max(this.latestRevision, revision);
  }

  /** Must be called with each replica when it starts. */
  follow(replica: Replica, isOfRootGroup: boolean): void {
    const { state } = replica.group.options;
    state.changed.add(() => {
      const { applied = -1, versions, administration } = state;
      this.compactRevision = Math.max(this.compactRevision, versions.compactRevision);
      if (!isOfRootGroup || applied <= this.#slot) return;
      this.#slot = applied;
      this.id = replica.history.id;
      const ttls = ttlsOf(versions.leases.view().entries());
      for (const [id, ttlSeconds] of ttls) this.ttls.set(id, ttlSeconds);
      this.#settings.push({ fromMs: this.nowMs(), auth: administration.auth, ttls });
    });
  }

  keysAt(revision: number): string[] {
    const texts = new Map<string, string | undefined>();
    for (const write of this.writes) if (write.revision <= revision) texts.set(write.key, write.text);
    return [...texts.values()].filter((text) => text !== undefined);
  }

  /** The times of the last write through a revision, and of the first write above it. With shards, either can be the earlier one. */
  writesAround(revision: number): { readonly lastMs: number; readonly nextMs: number } {
    return {
      lastMs: this.writes.findLast((write) => write.revision <= revision)?.atMs ?? this.beginMs,
      nextMs: this.writes.find((write) => write.revision > revision)?.atMs ?? this.nowMs(),
    };
  }

  /** Between the copy and the return to it, the cluster really had the settings of the original. */
  abandonedSettingsDuring(interval: Interval): Setting[] {
    const { original } = this;
    if (original?.abandonedMs === undefined || interval.fromMs > original.abandonedMs) return [];
    return original.settingsDuring(interval);
  }

  settingsDuring({ fromMs, toMs }: Interval): Setting[] {
    return this.#settings.filter(
      (setting, index) => setting.fromMs <= toMs && (this.#settings[index + 1]?.fromMs ?? Infinity) >= fromMs,
    );
  }
}
