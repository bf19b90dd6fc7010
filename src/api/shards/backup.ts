import type { Place } from '../../../gen/synod/shard/v1/state.js';
import type { ChangeFollower } from '../../replica/change-follower.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { notAcrossGroups } from '../../replica/shards/local-group.js';
import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { HashSum } from '../../runtime/hash.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import { isTimed } from '../../state/mvcc/leases.js';
import { emptyStore } from '../../state/mvcc/store.js';
import { portableVersion, type Version } from '../../state/mvcc/version.js';
import { rootGroup } from '../../state/shards/map.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { layoutOf } from '../../state/shards/restore.js';
import { allKeys, endless } from '../../state/mvcc/spans.js';
import type { SavedKeys } from '../../state/snapshot/saved-keys.js';
import { VersionedTexts } from '../../state/texts/versioned-texts.js';
import { toEtcdError } from '../etcd/errors.js';
import { renewalIntervalMs } from './backup-views.js';
import { notSent } from './group-stream.js';
import { highestRevision, versionFromWire, type GroupQueries } from './queries.js';

interface Page {
  readonly versions: Version[];
  readonly next: string;
}

async function* pagesAt(
  queries: GroupQueries,
  revision: number,
  hasValues: boolean,
  signal: CancelSignal,
): AsyncGenerator<Version[]> {
  const read = async (place: Place): Promise<Page> => {
    const { events, keys, valueBytes } = await queries.askAt(
      place,
      revision,
      { $case: 'page', value: hasValues },
      signal,
    );
    if (!hasValues && valueBytes.length < events.length)
      throw new Error(`group ${place.group} has not sent the sizes of its values`);
    const versions = events.flatMap(({ change }) => (change ? versionFromWire(change) : []));
    return {
      versions: versions.map((version, index) =>
        hasValues ? portableVersion(version) : { ...version, valueBytes: valueBytes[index] },
      ),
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

/** Keeps the revision of a backup readable in all groups; see backup-views.ts. */
class KeptRevision {
  readonly #id: string;
  #renewedMs = -Infinity;

  constructor(
    private readonly queries: GroupQueries,
    private readonly revision: number,
  ) {
    this.#id = queries.local.options.settings.random.hex(16);
  }

  /** Also closes the revision. @throws CallError */
  async renewIfDue(signal: CancelSignal): Promise<void> {
    const { clock } = this.queries.local;
    if (clock.now() < this.#renewedMs + renewalIntervalMs) return;
    await this.#probe(false, signal);
    this.#renewedMs = clock.now();
  }

  /** A group that misses this releases the revision a little later. */
  release(): void {
    this.#probe(true, this.queries.local.options.closing).catch(() => undefined);
  }

  async #probe(isOver: boolean, signal: CancelSignal): Promise<void> {
    const { queries, revision } = this;
    const probe = {
      revision,
      kind: { $case: 'probe', value: false },
      backup: { id: this.#id, isOver },
    } as const;
    await queries.visit(
      [allKeys],
      (span) => queries.ask(span.group, { $case: 'span', value: { ...probe, span } }, signal),
      signal,
    );
  }
}

/** See `ChangeFollower.hashAt`. The replica must have passed a read barrier. */
export async function hashAllGroups(
  queries: GroupQueries,
  revision: number,
  signal: CancelSignal,
): ReturnType<ChangeFollower['hashAt']> {
  const { local } = queries;
  if (revision > local.revision && !(await queries.isReached(revision, signal))) return 'in-future';
  const kept = new KeptRevision(queries, revision);
  const slices = new TimeSlices(local.clock);
  const sum = new HashSum();
  try {
    await kept.renewIfDue(signal);
    for await (const versions of pagesAt(queries, revision, true, signal)) {
      for (const version of versions) sum.add(version);
      await kept.renewIfDue(signal);
      // The pages of this group arrive without a turn of the event loop.
      await slices.pause();
    }
    return sum;
  } catch (error) {
    const refusal = toEtcdError(error);
    if (refusal instanceof CallError && refusal.reason === 'REVISION_COMPACTED') return 'compacted';
    throw refusal;
  } finally {
    kept.release();
  }
}

/** Closes one revision in all groups (S16), and returns their keys at that revision. @throws CallError */
export async function readAllGroups(
  replica: ServiceBackend,
  queries: GroupQueries,
  signal: CancelSignal,
): Promise<SavedKeys> {
  const { number: group, options } = queries.local;
  if (group !== rootGroup)
    throw notAcrossGroups('group 1 saves the backups of all groups; `synod group list` prints its endpoints');
  const revision = highestRevision(
    await queries.askAll([allKeys], 0, { $case: 'probe', value: true }, signal),
  );
  const kept = new KeptRevision(queries, revision);
  await kept.renewIfDue(signal);
  // The lease of each key has been granted by now.
  await replica.frontend.read(false, { signal });
  const { view } = options.state.snapshot();
  const store = emptyStore(view.store.counters.limits);
  // A store without history must be compacted beyond its keys, so the backup names the next revision. Another group can still write at that
  // one, so a replay must use `heldRevision`.
  store.bump(revision);
  for (const lease of view.store.versions?.leases.entries() ?? [])
    if (isTimed(lease)) store.leases.renew(lease.id, lease.ttlSeconds);
  const layout = layoutOf(mapOf(view.administration.sharding));
  // The counters of the quotas cover only this group, so the restored cluster counts again.
  const administration = { ...view.administration, sharding: undefined, prefixUses: undefined, layout };
  return {
    async *pages(hasValues): AsyncGenerator<Version[]> {
      for await (const versions of pagesAt(queries, revision, hasValues, signal)) {
        // A lease that has ended meanwhile expires at once after a restore.
        for (const { lease } of versions)
          if (lease !== undefined && store.leases.get(lease) === undefined) store.leases.renew(lease, 1);
        yield versions;
        await kept.renewIfDue(signal);
      }
      // The values are read last.
      if (hasValues) kept.release();
    },
    rest: () => ({ ...view, administration, store: new VersionedTexts(store).snapshot() }),
  };
}
