import type { Entry } from '../../client/store.js';
import { bufferOf } from '../../runtime/bytes.js';

export interface KeyState {
  readonly key: Buffer;
  readonly value: Uint8Array;
  readonly leaseId: string | undefined;
  readonly revision: number;
}

export async function* statesOf(entries: AsyncIterable<Entry>): AsyncGenerator<KeyState> {
  for await (const { key, binaryKey, bytes, leaseId, revision } of entries)
    yield { key: binaryKey ? bufferOf(binaryKey) : Buffer.from(key), value: bytes, leaseId, revision };
}

/** What an undo does with a key that differs from its target. */
export interface UndoStep {
  readonly key: Buffer;
  /** `changed`: after the revision that the operator has seen. `new`: created since the target, and kept. */
  readonly action: 'restore' | 'revert' | 'delete' | 'changed' | 'new';
  readonly target: KeyState | undefined;
  /** Of the key as it was found; 0 if it does not exist. */
  readonly revision: number;
}

export type States = AsyncIterable<KeyState> | Iterable<KeyState>;

/** Yields the states that several lists in key order have of each key. */
async function* aligned(lists: readonly States[]): AsyncGenerator<(KeyState | undefined)[]> {
  const iterators = lists.map(async function* (list) {
    yield* list;
  });
  const heads = await Promise.all(iterators.map((iterator) => iterator.next()));
  for (;;) {
    const [key] = heads.flatMap(({ value }) => value?.key ?? []).sort((one, other) => one.compare(other));
    if (key === undefined) return;
    const states = heads.map(({ value }) => (value?.key.equals(key) ? value : undefined));
    yield states;
    for (const [index, iterator] of iterators.entries())
      if (states[index]) heads[index] = await iterator.next();
  }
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
    const isEqual =
      target &&
      present &&
      target.leaseId === present.leaseId &&
      Buffer.compare(target.value, present.value) === 0;
    if (key === undefined || isEqual) continue;
    const isChanged = present ? present.revision > seenRevision : seen !== undefined;
    const write = target ? (present ? 'revert' : 'restore') : 'delete';
    const action = write === 'delete' && !deletesNew ? 'new' : isChanged ? 'changed' : write;
    yield { key, action, target, revision: present?.revision ?? 0 };
  }
}
