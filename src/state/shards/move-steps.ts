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
import type { VersionedStore } from '../mvcc/store.js';
import type { Admission } from '../mvcc/transaction.js';
import { hashBytes, noBytes } from '../mvcc/version.js';
import { highest, holdingOf, isLeaving, isReadable } from './holdings.js';
import { copyLease, pruneCopies, withRaisedFence } from './leases.js';
import { rootGroup } from './map.js';
import { importPiece, pieceBytes, type GroupData } from './pieces.js';
import { keyRangeOf, partsIn, updated, type Span } from './spans.js';

export interface MoveContext extends GroupData {
  /** Whether the quota has room for this many keys and bytes. */
  readonly hasRoom: Admission;
  /** As `hasRoom`, but a refusal raises the alarm, as that of a client's write does. */
  readonly admits: Admission;
  readonly lengthenHistory: () => void;
}

/** How a step changes the holdings of its move; undefined if it has no effect. */
type Change = Partial<Holding> | undefined;

/** Part of the state version. */
const keysPerDeletion = 512;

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
  const keys: string[] = [];
  for (const { key } of store.range(keyRangeOf({ start, end }))) if (keys.push(key) > keysPerDeletion) break;
  const [next] = keys.splice(keysPerDeletion);
  // Revision 0 hides the old versions from every read, should the range return.
  for (const key of keys)
    store.carry(hashBytes(key), noBytes, { createRevision: 0, modRevision: 0, version: 0 });
  store.commit();
  return next === undefined ? undefined : { cursor: cursorAt(next) };
}

function importing(context: MoveContext, { target }: Move, piece: Piece): Change {
  const leases = target === rootGroup ? [] : piece.leases;
  const newLeases = leases.filter(({ id }) => context.store.leases.get(id) === undefined);
  if (!context.hasRoom(piece.versions.length + newLeases.length, pieceBytes(piece)))
    return { problem: `the keys exceed the quota of group ${target}; raise it, or choose another group` };
  if (piece.hasLongHistory) context.lengthenHistory();
  importPiece(context, piece);
  for (const lease of leases) copyLease(context.store, lease);
  return { cursor: piece.next, oldest: piece.base, phase: piece.isLast ? Phase.COMPLETE : Phase.INCOMING };
}

function changeOf(
  context: MoveContext,
  move: Move,
  holding: Holding,
  { step, piece, floor = 0, problem = '' }: MoveStep,
): Change {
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
        ? (deleteSome(store, move, cursor) ?? { phase: Phase.DROPPED })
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
        ? (deleteSome(store, move, cursor) ?? { phase: Phase.UNSPECIFIED })
        : undefined;
    default:
      return undefined;
  }
}

export function applyMoveStep(before: Sharding, context: MoveContext, move: Move, step: MoveStep): Sharding {
  const changed = (sharding: Sharding, change: Change): Sharding =>
    change === undefined
      ? sharding
      : { ...sharding, holdings: updated(sharding.holdings, move, () => change) };
  const opened = changed(before, opening(before, context.store, move, step.step));
  const holding = holdingOf(opened, move);
  const change = holding && changeOf(context, move, holding, step);
  const next = changed(opened, change);
  const isOver = [Phase.SERVING, Phase.DROPPED, Phase.UNSPECIFIED].some((phase) => phase === change?.phase);
  if (!isOver || next.group === rootGroup) return next;
  pruneCopies(context.store, move);
  return withRaisedFence(next);
}
