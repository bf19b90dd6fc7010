/** Restores one group of a cluster with shards, or takes keys from several files; see state/shards/restore.ts. */

import { createHash } from 'node:crypto';
import type { ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { inSteps, leasesInSteps } from '../../etcd-data/database.js';
import { importerInto } from '../../etcd-data/load.js';
import type { Member } from '../../replicated-log/peer-registry.js';
import type { Administration } from '../../state/administration.js';
import type { ImportedChange } from '../../state/mvcc/import.js';
import { revisionOfQuotas } from '../../state/quotas/table.js';
import { groupOf, rootGroup, vacancy } from '../../state/shards/map.js';
import { layoutOf, newestParts, restoredGroup, restoredRoot } from '../../state/shards/restore.js';
import { partAt } from '../../state/shards/search.js';
import { allKeys, overlaps, quotedKey } from '../../state/mvcc/spans.js';
import { SnapshotError } from './errors.js';
import { heldRevision, type Loaded, type LoadOptions, type LoadTarget, type SavedFile } from './reader.js';
import { openSavedFile, savedOpening } from './saved-file.js';

export interface GroupOptions {
  /** Only the keys of this group are restored, and group 1 gets the map. Default: all keys, without shards. */
  readonly group?: number | undefined;
  /** Salvaged files of groups. Each range of keys is taken from the file that has its newest copy. */
  readonly newerPaths?: readonly string[] | undefined;
  /** Is restored in place of the file at `path`. */
  readonly opened?: SavedFile | undefined;
}

/** To be called after `beginCluster`. @param restore is equal for the groups that belong together */
export type PlaceGroup = (clusterId: string, restore: string) => void;

const newestBy = <Item>(items: readonly Item[], numberOf: (item: Item) => number): Item | undefined =>
  items.toSorted((one, other) => numberOf(one) - numberOf(other)).at(-1);

function layoutIn(files: readonly Pick<Administration, 'layout' | 'sharding'>[]): ShardMap | undefined {
  const maps = files.flatMap(({ layout, sharding }) => layout ?? sharding?.map ?? []);
  const map = newestBy(maps, ({ version }) => version);
  return map && map.groups.length > 0 ? layoutOf(map) : undefined;
}

/** The numbers of the groups in the map of some files; none if they have no map. */
export async function savedGroups(paths: readonly string[]): Promise<number[]> {
  const openings = await Promise.all(paths.map((path) => savedOpening(path)));
  const layout = layoutIn(openings.map(({ administration }) => administration));
  return layout?.groups.map(({ number }) => number) ?? [];
}

/** @throws SnapshotError unless all files are of one cluster */
function clusterIdOf(files: readonly SavedFile[]): string {
  const [first, ...rest] = files.filter(({ clusterId }) => clusterId !== '');
  const other = rest.find(({ clusterId }) => clusterId !== first?.clusterId);
  if (first !== undefined && other !== undefined)
    throw new SnapshotError(
      `${first.path} is of cluster ${first.clusterId}, but ${other.path} is of cluster ${other.clusterId}`,
    );
  // A cluster never stops recording its id, so a file without one is older than the backup, or of another cluster.
  const unnamed = first === files[0] ? files.find(({ clusterId }) => clusterId === '') : undefined;
  if (first !== undefined && unnamed !== undefined)
    throw new SnapshotError(
      `${unnamed.path} does not record its cluster, so it is not newer than ${first.path}`,
    );
  return first?.clusterId ?? '';
}

/** @throws SnapshotError unless the files have a map with the group */
function checkedLayout(files: readonly SavedFile[], group: number, path: string): ShardMap {
  const layout = layoutIn(files);
  if (layout === undefined)
    throw new SnapshotError(
      `${path} has no map, because it was saved without shards or before state version 14; restore it without --group`,
    );
  if (groupOf(layout, group) === undefined)
    throw new SnapshotError(
      `${path} has no group ${group}; its groups are ${layout.groups.map(({ number }) => number).join(', ')}`,
    );
  return layout;
}

/** Returns whether a key of a file is restored. @throws SnapshotError if no file has some of the keys */
function selection(
  files: readonly SavedFile[],
  layout: ShardMap | undefined,
  group: number | undefined,
): (file: SavedFile, key: string) => boolean {
  const sources = newestParts(files);
  const wanted = layout?.shards.filter((shard) => shard.group === group) ?? [allKeys];
  const missing = sources.find((source) => !source.part && wanted.some((span) => overlaps(span, source)));
  if (missing !== undefined)
    throw new SnapshotError(
      `no file has the keys from ${quotedKey(missing.start)}; restore a backup of the cluster, and name the salvaged files with --newer`,
    );
  return (file, key) =>
    partAt(sources, key).part === file &&
    (layout === undefined || partAt(layout.shards, key).group === group);
}

/** Returns the revision of the oldest file that supplies keys. @param opened is of an archive, which has corrected its revision */
function completeRevision(files: readonly SavedFile[], opened: SavedFile | undefined): number {
  const sources = new Set(newestParts(files).flatMap(({ part }) => part ?? []));
  return Math.min(...Array.from(sources, (file) => (file === opened ? file.revision : heldRevision(file))));
}

/** Fills a new state with the present versions of the selected keys. @throws SnapshotError */
export async function loadSelection(
  { state, afterStep }: LoadTarget,
  options: LoadOptions & GroupOptions,
  members: readonly Member[],
): Promise<Loaded & { readonly place: PlaceGroup }> {
  const { path, group, newerPaths = [], opened = await openSavedFile(path) } = options;
  const files = [opened, ...(await Promise.all(newerPaths.map((newer) => openSavedFile(newer))))];
  const origin = clusterIdOf(files);
  const layout = group === undefined ? undefined : checkedLayout(files, group, path);
  const isRestored = selection(files, layout, group);
  const revision = Math.max(...files.map((file) => file.revision));
  const apply = importerInto(state, afterStep);
  const usedLeases = new Set<string>();
  async function* restored(
    file: SavedFile,
    changes: AsyncIterable<ImportedChange>,
  ): AsyncGenerator<ImportedChange> {
    for await (const change of changes) {
      if (!isRestored(file, change.key)) continue;
      if (change.lease !== undefined) usedLeases.add(change.lease);
      yield change;
    }
  }
  await apply({ kind: 'begin', compactRevision: revision + 1 });
  for (const file of files)
    await file.readChanges(async (changes) => {
      // A complete step would begin the history, after which no earlier revision can follow.
      for await (const step of inSteps(restored(file, changes), false)) await apply(step);
    });
  await apply({ kind: 'changes', changes: [], isComplete: true });
  // A lease that has ended since one of the files was saved expires again.
  const hasAllLeases = (group ?? rootGroup) === rootGroup;
  const leases = new Map(files.flatMap((file) => file.leases.map(({ id, ttlSeconds }) => [id, ttlSeconds])));
  const restoredLeases = [...leases]
    .filter(([id]) => hasAllLeases || usedLeases.has(id))
    .sort(([one], [other]) => Number(BigInt(one) - BigInt(other)))
    .map(([id, ttlSeconds]) => ({ id, ttlSeconds }));
  for (const action of leasesInSteps(restoredLeases)) await apply(action);
  const { auth } = newestBy(files, (file) => file.auth.revision) ?? state.administration;
  await apply({ kind: 'finish', auth });
  state.restoreQuotas(newestBy(files, (file) => revisionOfQuotas(file.quotas))?.quotas);
  state.recordParent(opened.history);

  const place = (clusterId: string, restore: string): void => {
    const saved = files.map((file) => `${file.sharding?.group ?? 0} ${file.revision}`).sort();
    const vacancyOf = (number: number): string =>
      `restored-${createHash('sha256')
        .update(JSON.stringify([origin, saved, restore, number]))
        .digest('hex')
        .slice(0, 32)}`;
    const root = { ...vacancy(rootGroup, clusterId), peerAddresses: members.map(({ address }) => address) };
    if (layout === undefined || group === undefined) state.beginGroup({ clusterId: origin }, undefined);
    else if (group === rootGroup)
      state.beginGroup({ clusterId: origin, group }, restoredRoot(layout, root, vacancyOf));
    else
      state.beginGroup({ clusterId: origin, group, vacancy: vacancyOf(group) }, restoredGroup(layout, group));
  };
  return {
    digest: state.digest(),
    place,
    completeThrough: completeRevision(files, options.opened),
  };
}
