import { Phase, type LeaseName, type LeaseStep, type Sharding } from '../../../gen/synod/shard/v1/state.js';
import type { SliceBudget, Sliced } from '../../runtime/time-slices.js';
import { deleteLeased } from '../mvcc/large-deletions.js';
import { isTimed, type Lease, type LeaseShare } from '../mvcc/leases.js';
import { deleteKey, type VersionedStore } from '../mvcc/store.js';
import type { Admission } from '../mvcc/transaction.js';
import type { LeaseId } from '../mvcc/version.js';
import type { StateVersion } from '../versions.js';
import { isReadable, isWritable } from './holdings.js';
import { rootGroup } from './map.js';
import { allKeys, cutAt, includes, keyRangeOf, overlaps, partsIn, type Span } from '../mvcc/spans.js';

// Group 1 has each lease, with the spans in which it can have keys (S13). Another group has a copy, with the spans in which it accepts
// further keys, as long as it has such spans or keys.

/** Part of the state version. */
const limits = { spans: 32, fences: 256, keysPerEnd: 4096 } as const;

export const shareOf = (lease: Lease): LeaseShare =>
  lease.share ?? { grant: 0, spans: [allKeys], isEnding: false, isCopy: false };

export const nameOf = (lease: Lease): LeaseName => ({
  id: lease.id,
  ttlSeconds: lease.ttlSeconds,
  grant: shareOf(lease).grant,
});

const withShare = (lease: Lease, change: Partial<LeaseShare>): Lease => ({
  ...lease,
  share: { ...shareOf(lease), ...change },
});

const fenceIndex = (id: LeaseId): number => Number(BigInt.asUintN(64, BigInt(id)) % BigInt(limits.fences));

/** Must be read before a lease is shared. If it is the same at the adoption, no end has passed this group in between (S14). */
export const fenceOf = ({ leaseFences }: Sharding, id: LeaseId): number => leaseFences[fenceIndex(id)] ?? 0;

/** @param id undefined for all leases */
export function withRaisedFence(sharding: Sharding, id?: LeaseId): Sharding {
  const raised = id === undefined ? undefined : fenceIndex(id);
  const leaseFences = Array.from(
    { length: limits.fences },
    (_, index) => (sharding.leaseFences[index] ?? 0) + Number((raised ?? index) === index),
  );
  return { ...sharding, leaseFences };
}

const without = (spans: readonly Span[], removed: Span): Span[] =>
  spans.flatMap((span) =>
    overlaps(span, removed)
      ? cutAt(
          [span],
          [removed.start, removed.end].filter((key) => includes(span, key)),
        ).filter((part) => !overlaps(part, removed))
      : span,
  );

const hullOf = (spans: readonly Span[]): Span =>
  spans.reduce((one, other) => ({
    start: one.start < other.start ? one.start : other.start,
    end: one.end > other.end ? one.end : other.end,
  }));

const acceptsSpan = ({ holdings }: Sharding, span: Span): boolean =>
  partsIn(holdings, span).every(isWritable);

/** Keeps a copy only while it is needed. @param hasKeys saves a search that is long after a deferred deletion */
function setCopy({ leases }: VersionedStore, lease: Lease, spans: readonly Span[], hasKeys?: boolean): void {
  const isNeeded = spans.length > 0 || (hasKeys ?? leases.keys(lease.id).next().done !== true);
  if (!isNeeded) leases.remove(lease);
  else if (spans.length + shareOf(lease).spans.length > 0)
    leases.set(withShare(lease, { spans: spans.slice(-limits.spans) }));
}

/** Returns the copy of a lease, unless a later one has its id. */
export function copyLease(
  { leases }: VersionedStore,
  { id, ttlSeconds, grant }: LeaseName,
): Lease | undefined {
  const present = leases.get(id);
  if (present !== undefined && shareOf(present).grant >= grant)
    return shareOf(present).grant === grant ? present : undefined;
  const copy = { id, ttlSeconds, renewal: 0, share: { grant, spans: [], isEnding: false, isCopy: true } };
  leases.set(copy);
  return copy;
}

/** For a restored group other than group 1, which has the same leases without a share. */
export function turnIntoCopies(store: VersionedStore): void {
  for (const lease of store.leases.view().entries()) {
    store.leases.remove(lease);
    copyLease(store, nameOf(lease));
  }
}

/** After a move: adoptions do not outlast it, because the lease can end while the keys are elsewhere. */
export function pruneCopies(store: VersionedStore, moved: Span): void {
  for (const lease of store.leases.view().entries()) {
    const { spans } = shareOf(lease);
    if (spans.length === 0 || spans.some((span) => overlaps(span, moved)))
      setCopy(store, lease, without(spans, moved));
  }
}

/** Marks a lease as ending, unless this group can delete all of its keys at once. Returns whether it is ending. */
export function beginEnding(
  sharding: Sharding | undefined,
  { leases }: VersionedStore,
  id: LeaseId,
  renewal?: number,
): boolean {
  const lease = sharding && leases.get(id);
  if (sharding === undefined || lease === undefined || (renewal ?? lease.renewal) !== lease.renewal)
    return false;
  if (!isTimed(lease)) return true;
  // The copy of a moving range can have the keys of an earlier lease with this id.
  const hasOnlyOwnKeys = sharding.holdings.every(
    (holding) =>
      isReadable(holding) || holding.phase === Phase.UNSPECIFIED || holding.phase === Phase.DROPPED,
  );
  if (hasOnlyOwnKeys && shareOf(lease).spans.every((span) => acceptsSpan(sharding, span))) return false;
  leases.set(withShare(lease, { isEnding: true }));
  return true;
}

function share({ leases }: VersionedStore, lease: Lease | undefined, span: Span): LeaseName | undefined {
  if (lease === undefined || !isTimed(lease)) return undefined;
  const before = shareOf(lease).spans;
  if (!before.some(({ start, end }) => start <= span.start && end >= span.end)) {
    const spans = [...without(before, span), span];
    leases.set(withShare(lease, { spans: spans.length > limits.spans ? [hullOf(spans)] : spans }));
  }
  return nameOf(lease);
}

interface LeaseContext {
  readonly store: VersionedStore;
  readonly admits: Admission;
  readonly version: Pick<StateVersion, 'boundsSlots'>;
  readonly budget?: SliceBudget | undefined;
}

/** Returns whether keys are left in the span. */
function* end({ store, version, budget }: LeaseContext, lease: Lease, span: Span): Sliced<boolean> {
  if (!version.boundsSlots) return endFirstKeys(store, lease, span);
  const hasKeys = yield* deleteLeased(store, lease.id, keyRangeOf(span), budget);
  store.commit();
  if (shareOf(lease).isCopy) setCopy(store, lease, [], hasKeys);
  return false;
}

/** As `end`, before state version 15. */
function endFirstKeys(store: VersionedStore, lease: Lease, span: Span): boolean {
  const keys = [...store.leases.keys(lease.id)].filter((key) => includes(span, key)).sort();
  for (const key of keys.slice(0, limits.keysPerEnd)) deleteKey(store, key);
  store.commit();
  if (shareOf(lease).isCopy) setCopy(store, lease, []);
  return keys.length > limits.keysPerEnd;
}

export interface LeaseOutcome {
  readonly sharding: Sharding;
  readonly lease?: LeaseName | undefined;
  readonly hasMore?: boolean;
  readonly isFull?: boolean;
}

export function* applyLeaseStep(
  sharding: Sharding,
  context: LeaseContext,
  { lease: name, span = allKeys, kind }: LeaseStep,
): Sliced<LeaseOutcome> {
  const { store, admits } = context;
  if (name === undefined || kind === undefined) return { sharding };
  const present = store.leases.get(name.id);
  // A late step must not affect a later lease with the same id (S15).
  const named = present && shareOf(present).grant === name.grant ? present : undefined;
  switch (kind.$case) {
    case 'share':
      return { sharding, lease: share(store, present, span) };
    case 'adopt': {
      const isCurrent = kind.value === fenceOf(sharding, name.id) && acceptsSpan(sharding, span);
      if (!isCurrent || sharding.group === rootGroup) return { sharding };
      if (present === undefined && !admits(1, 0)) return { sharding, isFull: true };
      const copy = copyLease(store, name);
      if (copy !== undefined) setCopy(store, copy, [...without(shareOf(copy).spans, span), span]);
      return { sharding };
    }
    case 'end':
      if (!acceptsSpan(sharding, span)) return { sharding, hasMore: true };
      return {
        sharding: withRaisedFence(sharding, name.id),
        hasMore: named !== undefined && (yield* end(context, named, span)),
      };
    case 'forget':
      store.advance(kind.value);
      if (named?.share?.isEnding === true) store.leases.remove(named);
      return { sharding };
  }
}
