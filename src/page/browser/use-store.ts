import { useEffect, useRef, useState } from 'preact/hooks';
import type { KeyChange, StoreQuery, StoreView } from '../protocol.js';
import { messageOf } from './format.js';
import { call, Refusal } from './wire.js';

export type Selection = Omit<StoreQuery, 'changesAfter'>;

export interface LoadedStore extends StoreView {
  readonly selection: Selection;
  readonly receivedAtMs: number;
}

const refreshMs = 1000;
const changeLimit = 7;

/** Keeps one line for a folder that changes all the time, so that other changes stay visible. */
function mergeChanges(newer: readonly KeyChange[], older: readonly KeyChange[]): KeyChange[] {
  const merged: KeyChange[] = [];
  const all = [...newer, ...older];
  const groups = all.filter(({ kind }) => kind === 'many').map(({ key }) => key);
  const groupOf = ({ key }: KeyChange) =>
    groups.find((group) => (group.endsWith('/') ? key.startsWith(group) : key === group));
  for (const change of all) {
    const group = groupOf(change);
    if (group === undefined) merged.push(change);
    else if (!merged.some(({ key }) => key === group)) {
      const count = all
        .filter((other) => groupOf(other) === group)
        .reduce((sum, other) => sum + (other.kind === 'many' ? other.count : 1), 0);
      merged.push({ kind: 'many', key: group, revision: change.revision, count });
    }
  }
  return merged.slice(0, changeLimit);
}

/**
 * Reads the store at once for a new selection, and at most once a second if `stamp` has changed.
 * @param stamp changes when the store may have changed
 */
export function useStore(
  selection: Selection,
  stamp: string,
): readonly [LoadedStore | undefined, error: string] {
  const [store, setStore] = useState<LoadedStore | undefined>(undefined);
  const [error, setError] = useState('');
  const latest = useRef({ stamp, store });
  latest.current = { stamp, store };
  useEffect(() => {
    let isCurrent = true;
    let readStamp: string | undefined;
    const read = async () => {
      const { stamp: newStamp, store: shown } = latest.current;
      if (readStamp === newStamp || document.hidden) return;
      readStamp = newStamp;
      const before = shown?.selection.prefix === selection.prefix ? shown : undefined;
      const view = await call('read', { ...selection, changesAfter: before?.revision ?? 0 });
      if (!isCurrent) return;
      const older = before?.changes.filter(({ revision }) => revision <= view.revision) ?? [];
      setStore({ ...view, changes: mergeChanges(view.changes, older), selection, receivedAtMs: Date.now() });
      setError('');
    };
    const follow = async () => {
      while (isCurrent) {
        await read().catch((failure: unknown) => {
          if (!(failure instanceof Refusal) || failure.status >= 500) readStamp = undefined;
          if (isCurrent)
            setError(failure instanceof Refusal ? messageOf(failure) : 'Could not load the keys.');
        });
        await new Promise((resolve) => setTimeout(resolve, refreshMs));
      }
    };
    void follow();
    return () => {
      isCurrent = false;
    };
  }, [selection]);
  return [store, error];
}
