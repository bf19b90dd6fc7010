import { digestOf, type DigestedState } from '../digest.js';
import { Store } from './store.js';
import type { VersionedTexts } from '../versioned-texts.js';
import { InvalidSnapshot, type SnapshotHeader } from '../snapshot/format.js';

/**
 * The first software with state version 3 kept versions of its keys, and wrote snapshots in format 2. Its clients had only KVService,
 * so the current values are all that they could see.
 */
export const hasVersionsOfThree = ({ formatVersion, stateVersion, revisions }: SnapshotHeader): boolean =>
  stateVersion === 3 && formatVersion === 2 && revisions !== undefined;

/** The digest in the footer of such a snapshot, which ends before the limit of the history. */
export const digestOfThree = (state: DigestedState): Uint8Array => digestOf(state).subarray(0, 104);

/** @throws InvalidSnapshot if the conversion would lose a key */
export function textsOfThree(versions: VersionedTexts): Store {
  const store = new Store();
  for (const [key, value] of versions.texts()) store.write({ kind: 'put', key, value });
  if (store.size !== versions.size)
    throw new InvalidSnapshot('it has bytes that are not text in state version 3');
  return store;
}
