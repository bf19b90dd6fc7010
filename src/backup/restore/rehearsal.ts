/** Restores a state into a scratch directory, and reads that directory back. */

import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { ExternalSort } from '../../nodejs/external-sort.js';
import { defaultEngine } from '../../bootstrap/defaults.js';
import { saveDirectory } from '../save-directory.js';
import type { SavedFile } from './reader.js';
import { restoreSnapshot } from './restore.js';
import { openSavedFile } from './saved-file.js';
import { aligned, bytesOfState, savedStates, type KeyState, type States } from '../key-states.js';

export interface Difference {
  /** A binary string. */
  readonly key: string;
  /** In the restore. */
  readonly kind: 'missing' | 'extra' | 'different';
}

export interface Comparison {
  readonly differentKeys: number;
  /** The first few. */
  readonly differences: readonly Difference[];
}

const differencesLimit = 10;
const comparedFields = ['value', 'lease', 'createRevision', 'modRevision', 'version'] as const;

const withHashedValue = ({ key, value, lease, createRevision, modRevision, version }: KeyState): KeyState => {
  const hash = createHash('sha256').update(value, 'latin1').digest('base64');
  return { key, value: hash, lease, createRevision, modRevision, version };
};

export class Rehearsal {
  readonly #expected: ExternalSort<KeyState>;
  readonly #dataDirectory: string;

  /** @param directory is empty, and the caller removes it */
  constructor(
    private readonly directory: string,
    private readonly signal: AbortSignal,
  ) {
    this.#expected = new ExternalSort({ bytesOf: bytesOfState, directory });
    this.#dataDirectory = join(directory, 'data');
  }

  /** Records the keys that the restore must have. */
  async expect(states: States): Promise<void> {
    for await (const state of states) await this.#expected.add(withHashedValue(state));
  }

  /** Returns the number of keys. @throws SnapshotError */
  async restore(file: SavedFile, onProgress?: (bytes: number) => void): Promise<number> {
    const { keys } = await restoreSnapshot({
      path: file.path,
      opened: file,
      dataDirectory: this.#dataDirectory,
      id: 1,
      // The replica is never started.
      peers: [{ id: 1, address: 'localhost:2380' }],
      engine: defaultEngine,
      // The files are judged, and not the clock of this machine.
      bumpRevision: 1,
      onProgress: (bytes, phase) => {
        this.signal.throwIfAborted();
        if (phase === 'reading') onProgress?.(bytes);
      },
    });
    return keys;
  }

  /** @throws SnapshotError, Interruption */
  async compare(): Promise<Comparison> {
    const { directory, signal } = this;
    const path = join(directory, 'restored.synod');
    await saveDirectory(this.#dataDirectory, { path, signal });
    const restoredStates = savedStates(await openSavedFile(path), withHashedValue, signal, directory);
    const differences: Difference[] = [];
    let differentKeys = 0;
    for await (const [restored, expected] of aligned([restoredStates, this.#expected.sorted()])) {
      const { key } = restored ?? expected ?? {};
      if (key === undefined || comparedFields.every((field) => restored?.[field] === expected?.[field]))
        continue;
      differentKeys += 1;
      const kind = restored === undefined ? 'missing' : expected === undefined ? 'extra' : 'different';
      if (differences.length < differencesLimit) differences.push({ key, kind });
    }
    return { differentKeys, differences };
  }

  close(): Promise<void> {
    return this.#expected.close();
  }
}
