import { Store } from './store.js';
import type { StateStore } from '../texts/text-store.js';
import { stateVersionOf, type StateVersion } from '../versions.js';
import { InvalidSnapshot, type SnapshotHeader } from '../chunks/format.js';

/**
 * The first software with state version 3 kept versions of its keys, and wrote snapshots in format 2. Its clients had only KVService,
 * so the current values are all that they could see.
 */
export const hasVersionsOfThree = ({ formatVersion, stateVersion, revisions }: SnapshotHeader): boolean =>
  stateVersion === 3 && formatVersion === 2 && revisions !== undefined;

/** The digest in the footer of such a snapshot ends before the limit of the history. */
export const threeWithVersions: StateVersion = { ...stateVersionOf(3), digestBytes: 104 };

/** @throws InvalidSnapshot if the conversion would lose a key */
export function textsOfThree(versions: StateStore): Store {
  const store = new Store();
  for (const [key, value] of versions.texts()) store.write({ kind: 'put', key, value });
  if (store.size !== versions.size)
    throw new InvalidSnapshot(
      'it contains a key or value that is not valid UTF-8, which state version 3 requires',
    );
  return store;
}
