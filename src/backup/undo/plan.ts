import { ExternalSort } from '../../nodejs/external-sort.js';
import { aligned, bytesOfState, type KeyState, type States } from '../key-states.js';
import { namespaceKey } from './kubernetes.js';

/** What an undo does with a key that differs from its target. */
export interface UndoStep {
  /** A binary string. */
  readonly key: string;
  /** `changed`: after the revision that the operator has seen. `new`: created since the target, and kept. `lock`: see `isClaim`. */
  readonly action: 'restore' | 'revert' | 'delete' | 'changed' | 'new' | 'lock';
  readonly target: KeyState | undefined;
  /** Of the key as it was found; 0 if it does not exist. */
  readonly revision: number;
  /** For a preview. A binary string; undefined if the key does not exist. */
  readonly presentValue?: string | undefined;
  /** The step deletes the key, or shortens its value. */
  readonly freesRoom?: boolean;
  /** At the revision that the operator has seen, the key was still at its target. */
  readonly isOnlyChangedLater?: boolean;
}

export const isWrite = (action: string): boolean => ['restore', 'revert', 'delete'].includes(action);

/** A transaction has the key twice: in its compare and in its write. */
export const bytesOfStep = ({ key, target }: UndoStep): number =>
  key.length + (target ? bytesOfState(target) : key.length);

/**
 * Whether a key is a claim to a lock or an election, which is named after its lease: in hexadecimal by etcd's recipe, and in decimal by
 * some libraries. A restored claim would block all contenders, and a deleted one would give the lock a second holder.
 */
function isClaim(state: KeyState | undefined): boolean {
  if (state?.lease === undefined) return false;
  const id = BigInt(state.lease);
  const unsigned = BigInt.asUintN(64, id).toString(16);
  const names = [id.toString(16), unsigned, unsigned.padStart(16, '0'), state.lease];
  return names.some((name) => state.key.endsWith(`/${name}`));
}

/**
 * Compares the keys at three revisions. A key that equals its target needs no step, so an undo that was interrupted can run again.
 * @param seenKeys show which keys were deleted after `seenRevision`
 */
export async function* undoSteps(
  lists: { readonly target: States; readonly present: States; readonly seenKeys: States },
  { seenRevision, deletesNew }: { readonly seenRevision: number; readonly deletesNew: boolean },
): AsyncGenerator<UndoStep> {
  for await (const [target, present, seen] of aligned([lists.target, lists.present, lists.seenKeys])) {
    const { key } = target ?? present ?? {};
    const isEqual = target && present && target.lease === present.lease && target.value === present.value;
    if (key === undefined || isEqual) continue;
    const isChanged = present ? present.modRevision > seenRevision : seen !== undefined;
    const write = target ? (present ? 'revert' : 'restore') : 'delete';
    const skip = isClaim(target) || isClaim(present) ? 'lock' : isChanged ? 'changed' : undefined;
    const action = write === 'delete' && !deletesNew ? 'new' : (skip ?? write);
    const freesRoom = target === undefined || target.value.length < (present?.value.length ?? 0);
    const revisionWhenSeen = seen && seen.modRevision <= seenRevision ? seen.modRevision : undefined;
    yield {
      key,
      action,
      target,
      freesRoom,
      isOnlyChangedLater: isChanged && revisionWhenSeen === target?.modRevision,
      revision: present?.modRevision ?? 0,
      presentValue: present?.value,
    };
  }
}

const namespaces = namespaceKey('');

function rankOf({ key, target }: UndoStep): number {
  if (target === undefined) return Number.MAX_SAFE_INTEGER;
  // With shards, an object can have a lower revision than its namespace, which is in another unit.
  return key.startsWith(namespaces) ? 0 : target.createRevision;
}

/**
 * Orders the steps so that a key returns before those that were created after it, and may refer to it. Deletions come last. All steps are
 * read before the first is yielded, so neither a compaction nor a damaged file can stop an undo halfway.
 */
export async function* inCreationOrder(steps: AsyncIterable<UndoStep>): AsyncGenerator<UndoStep> {
  const sort = new ExternalSort<UndoStep>({
    compare: (one, other) => rankOf(one) - rankOf(other),
    bytesOf: bytesOfStep,
  });
  try {
    for await (const { presentValue: _, ...step } of steps) await sort.add(step);
    yield* sort.sorted();
  } finally {
    await sort.close();
  }
}
