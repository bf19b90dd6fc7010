import {
  Phase,
  Step,
  type Cursor,
  type Holding,
  type Move,
  type MoveStep,
  type Piece,
  type Sharding,
} from '../../../gen/synod/shard/v1/state.js';
import type { SliceBudget, Sliced } from '../../runtime/time-slices.js';
import { versionLimitFor } from '../mvcc/erased-keys.js';
import { deleteLeased } from '../mvcc/large-deletions.js';
import { movedAway, type VersionedStore } from '../mvcc/store.js';
import type { Admission } from '../mvcc/transaction.js';
import { anyLease, type Version } from '../mvcc/version.js';
import type { StateVersion } from '../versions.js';
import { highest, holdingOf, isLeaving, isReadable, isUndropped } from './holdings.js';
import { copyLease, pruneCopies, withRaisedFence } from './leases.js';
import { rootGroup } from './map.js';
import type { KeptRequestLimits } from '../limits.js';
import { importPiece, pieceBytes, type GroupData } from './pieces.js';
import { keyRangeOf, partsIn, updated, type Span } from '../mvcc/spans.js';

export interface MoveContext extends GroupData {
  /** Whether the quota has room for this many keys and bytes. */
  readonly hasRoom: Admission;
  /** As `hasRoom`, but a refusal raises the alarm, as that of a client's write does. */
  readonly admits: Admission;
  readonly lengthenHistory: () => void;
  readonly version: StateVersion;
  readonly keptRequestLimits: KeptRequestLimits;
  readonly budget?: SliceBudget | undefined;
}

/** How a step changes the holdings of its move; undefined if it has no effect. */
type Change = Partial<Holding> | undefined;

/** Part of the state version. */
const keysPerDeletion = 512;
/** Part of the state version. A lost group can have written above the last revision that it reported. */
export const revisionMargin = 2 ** 36;

export const cursorAt = (key: string): Cursor => ({ pieces: 0, key, revision: 0, index: 0, request: 0 });

/** Records a move at its first step. A cancellation can arrive first, and a step of an earlier move late (S6). */
function opening({ holdings, group }: Sharding, store: VersionedStore, move: Move, step: Step): Change {
  const parts = partsIn(holdings, move);
  if (parts.some((part) => part.move >= move.number)) return undefined;
  const fresh = { move: move.number, cursor: cursorAt(move.start), problem: '' };
  if ((step === Step.BEGIN || step === Step.CANCEL) && group === move.source && parts.every(isReadable)) {
    const base = Math.max(store.compactRevision, highest(parts, 'oldest'));
    return { ...fresh, peer: move.target, base, phase: Phase.COPYING };
  }
  if ((step === Step.EXPECT || step === Step.DISCARD) && group === move.target && !parts.some(isReadable))
    return { ...fresh, peer: move.source, phase: Phase.INCOMING, expectedAt: store.revision };
  return undefined;
}

/** Deletes the next keys of a range that this group does not serve. Returns undefined when none is left. */
export function deleteSome(store: VersionedStore, { end }: Span, { key: start }: Cursor): Change {
  const versions: Version[] = [];
  for (const version of store.range(keyRangeOf({ start, end })))
    if (versions.push(version) > keysPerDeletion) break;
  const [next] = versions.splice(keysPerDeletion);
  for (const version of versions) store.delete(version, movedAway);
  store.commit();
  return next === undefined ? undefined : { cursor: cursorAt(next.key) };
}

/** As `deleteSome`, but frees the keys and their history at once if the state version can (S26). */
function* freeSome({ store, version, budget }: MoveContext, move: Move, cursor: Cursor): Sliced<Change> {
  if (!version.erasesMovedKeys) return deleteSome(store, move, cursor);
  // The keys that an earlier state version has deleted still have their history.
  const fromKey = cursor.revision > 0 ? cursor.key : move.start;
  const rest = keyRangeOf({ start: fromKey, end: move.end });
  const limit = version.boundsSlots
    ? yield* versionLimitFor(store, rest, keysPerDeletion, budget)
    : keysPerDeletion;
  const next = yield* store.erase(keyRangeOf(move), fromKey, limit, budget);
  return next === undefined ? undefined : { cursor: { ...cursorAt(next), revision: store.revision } };
}

/** The lost group can have changed the keys since they were copied, and ended their leases. Their history therefore begins again (S27). */
function* takeOver({ store, version, budget }: MoveContext, move: Move, phase: Phase): Sliced<Change> {
  store.advance(store.revision + revisionMargin);
  // Earlier releases cannot read a deferred deletion for any lease.
  store.backend.defersDeletions = version.boundsSlots;
  yield* deleteLeased(store, anyLease, keyRangeOf(move), budget);
  store.backend.defersDeletions = version.defersDeletions;
  store.commit();
  // A watch can start at the oldest revision, and must not receive only these deletions.
  store.advance(store.revision + 1);
  return { phase, oldest: store.revision, activatedAt: store.revision };
}

function importing(context: MoveContext, { target }: Move, piece: Piece): Change {
  const leases = target === rootGroup ? [] : piece.leases;
  const newLeases = leases.filter(({ id }) => context.store.leases.get(id) === undefined);
  if (!context.hasRoom(piece.versions.length + newLeases.length, pieceBytes(piece)))
    return { problem: `the keys exceed the quota of group ${target}; raise it, or choose another group` };
  if (piece.hasLongHistory) context.lengthenHistory();
  const { hasOwners, keepsRequests } = context.version;
  importPiece(context, piece, hasOwners, keepsRequests ? context.keptRequestLimits : undefined);
  for (const lease of leases) copyLease(context.store, lease);
  return { cursor: piece.next, oldest: piece.base, phase: piece.isLast ? Phase.COMPLETE : Phase.INCOMING };
}

function* changeOf(
  context: MoveContext,
  sharding: Sharding,
  move: Move,
  holding: Holding,
  { step, piece, floor = 0, problem = '' }: MoveStep,
): Sliced<Change> {
  const { store } = context;
  const { phase, cursor = cursorAt(move.start) } = holding;
  switch (step) {
    case Step.FREEZE:
      return phase === Phase.COPYING ? { phase: Phase.FROZEN } : undefined;
    // A release and a cancellation exclude each other (S5).
    case Step.RELEASE:
      return phase === Phase.FROZEN ? { phase: Phase.RELEASED, floor: store.revision } : undefined;
    case Step.CANCEL:
      return isLeaving(holding) ? { phase: Phase.CANCELLED, problem } : undefined;
    case Step.DROP:
      return phase === Phase.RELEASED
        ? ((yield* freeSome(context, move, cursor)) ?? { phase: Phase.DROPPED })
        : undefined;
    case Step.IMPORT:
      return phase === Phase.INCOMING && piece?.next?.pieces === cursor.pieces + 1
        ? importing(context, move, piece)
        : undefined;
    case Step.ACTIVATE:
      if (phase !== Phase.COMPLETE) return undefined;
      // One more than the floor (S7) distinguishes the outcomes of this group from those of the source.
      store.advance(floor + 1);
      return { phase: Phase.SERVING, floor, activatedAt: store.revision };
    case Step.DISCARD:
      if (phase === Phase.INCOMING || phase === Phase.COMPLETE)
        return { phase: Phase.DISCARDING, cursor: cursorAt(move.start) };
      return phase === Phase.DISCARDING
        ? ((yield* freeSome(context, move, cursor)) ?? { phase: Phase.UNSPECIFIED })
        : undefined;
    case Step.TAKE_OVER:
      if (!context.version.hasVacantGroups) return undefined;
      if (phase === Phase.COMPLETE) return yield* takeOver(context, move, Phase.SERVING);
      return isUndropped(holding, sharding) ? yield* takeOver(context, move, Phase.CANCELLED) : undefined;
    default:
      return undefined;
  }
}

export function* applyMoveStep(
  before: Sharding,
  context: MoveContext,
  move: Move,
  step: MoveStep,
): Sliced<Sharding> {
  const changed = (sharding: Sharding, change: Change): Sharding =>
    change === undefined
      ? sharding
      : { ...sharding, holdings: updated(sharding.holdings, move, () => change) };
  const opened = changed(before, opening(before, context.store, move, step.step));
  const holding = holdingOf(opened, move);
  const change = holding && (yield* changeOf(context, opened, move, holding, step));
  const next = changed(opened, change);
  const isOver =
    change?.activatedAt !== undefined ||
    change?.phase === Phase.DROPPED ||
    change?.phase === Phase.UNSPECIFIED;
  if (!isOver || next.group === rootGroup) return next;
  pruneCopies(context.store, move);
  return withRaisedFence(next);
}
