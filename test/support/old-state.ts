import { basename, dirname } from 'node:path';
import { nodeDisk } from '../../src/nodejs/disk.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { KeyValueStateMachine } from '../../src/state/machine.js';
import { createSnapshot } from '../../src/state/snapshot/writer.js';
import { beginSnapshotFile } from '../../src/storage/snapshots/files.js';

/** Saves an empty store as if it had run for years. A restore keeps its slot, and raises its revision above 10^12. */
export async function saveOldState(path: string, through: number): Promise<void> {
  const state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  const file = await beginSnapshotFile(nodeDisk(dirname(path)), basename(path), through);
  for (const chunk of createSnapshot({ ...state.snapshot().view, through }).chunks()) await file.write(chunk);
  await file.commit();
}
