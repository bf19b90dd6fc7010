import { crc32 } from 'node:zlib';
import type { Place } from '../../../gen/synod/shard/v1/state.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { notAcrossGroups } from '../../replica/shards/local-group.js';
import type { TransferChunk } from '../../replica/snapshots/transfer.js';
import { keepaliveFor } from '../../replicated-log/snapshot-chunks.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { isTimed } from '../../state/mvcc/leases.js';
import { emptyStore } from '../../state/mvcc/store.js';
import { hashBytes, versionOf, type Version } from '../../state/mvcc/version.js';
import { rootGroup } from '../../state/shards/map.js';
import { allKeys, endless } from '../../state/shards/spans.js';
import { encodeWithKeys } from '../../state/snapshot/writer.js';
import { VersionedTexts } from '../../state/versioned-texts.js';
import { notSent } from './group-stream.js';
import { highestRevision, versionFromWire, type GroupQueries } from './queries.js';

const keepaliveMs = 1000;

const hashed = ({ key, value, createRevision, modRevision, version, lease }: Version): Version =>
  versionOf(key, hashBytes(key), hashBytes(value), createRevision, modRevision, 0, version, lease);

async function* pagesAt(
  queries: GroupQueries,
  revision: number,
  hasValues: boolean,
  signal: CancelSignal,
): AsyncGenerator<Version[]> {
  const read = async (place: Place): Promise<{ readonly versions: Version[]; readonly next: string }> => {
    const { events, keys } = await queries.askAt(
      place,
      revision,
      { $case: 'page', value: hasValues },
      signal,
    );
    return {
      versions: events.flatMap(({ change }) => (change ? hashed(versionFromWire(change)) : [])),
      next: keys[0] ?? place.end,
    };
  };
  for (const { start: first, end } of queries.placesOf(allKeys)) {
    for (let start = first; start < end;) {
      if (signal.aborted) throw notSent('the backup was cancelled');
      const [page] = await queries.visit([{ start, end }], read, signal);
      start = page?.next ?? endless;
      yield page?.versions ?? [];
    }
  }
}

/** Encodes the keys of all groups at one revision (S16) as the state of one group without history. Holds one page at a time. */
export async function* saveAllGroups(
  replica: ServiceBackend,
  queries: GroupQueries,
  signal: CancelSignal,
): AsyncGenerator<TransferChunk> {
  const { number: group, clock, options } = queries.local;
  if (group !== rootGroup)
    throw notAcrossGroups('group 1 saves the backups of all groups; `synod group list` prints its endpoints');
  const revision = highestRevision(
    await queries.askAll([allKeys], 0, { $case: 'probe', value: true }, signal),
  );
  await queries.askAll([allKeys], revision, { $case: 'probe', value: false }, signal);
  // The lease of each key has been granted by now.
  await replica.frontend.read(false, { signal });
  const { view, through = 0 } = options.state.snapshot();
  const store = emptyStore(view.store.counters.limits);
  store.bump(revision);
  for (const lease of view.store.versions?.leases.entries() ?? [])
    if (isTimed(lease)) store.leases.renew(lease.id, lease.ttlSeconds);
  // The header and the leases precede the keys, so a first pass only counts.
  let [count, sentMs] = [0, clock.now()];
  for await (const versions of pagesAt(queries, revision, false, signal)) {
    count += versions.length;
    // A lease that has ended meanwhile expires at once after a restore.
    for (const { lease } of versions)
      if (lease !== undefined && store.leases.get(lease) === undefined) store.leases.renew(lease, 1);
    if (clock.now() - sentMs < keepaliveMs) continue;
    yield { through, chunk: keepaliveFor(0) };
    sentMs = clock.now();
  }
  const rest = {
    ...view,
    administration: { ...view.administration, sharding: undefined },
    store: new VersionedTexts(store).snapshot(),
  };
  let previous: TransferChunk | undefined;
  for await (const content of encodeWithKeys(rest, count, pagesAt(queries, revision, true, signal))) {
    if (previous !== undefined) yield previous;
    previous = {
      through,
      chunk: { number: (previous?.chunk.number ?? -1) + 1, content, crc: crc32(content), last: false },
    };
    await clock.sleep(0);
  }
  if (previous !== undefined) yield { through, chunk: { ...previous.chunk, last: true } };
}
