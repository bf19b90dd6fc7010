import { randomUUID } from 'node:crypto';
import { mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { realClock } from '../nodejs/clock.js';
import { directoryMode } from '../nodejs/directory.js';
import { nodeDisk } from '../nodejs/disk.js';
import { memoryLimitBytes, usableHeapBytes } from '../nodejs/memory.js';
import type { StateFileOptions } from '../replica/state-file/incoming.js';
import { StateKeeper } from '../replica/state-file/keeper.js';
import { MemoryPlan } from '../runtime/memory-plan.js';
import type { KeyValueStateMachine } from '../state/machine.js';
import { StateFiles } from '../storage/state-files.js';

export const fittingStateMemoryBytes = (): number =>
  new MemoryPlan(usableHeapBytes(), memoryLimitBytes()).bytesFor('state');

/** Commits a state that has a scratch file, and moves the file to a directory. The state cannot be read afterwards. */
export async function keepScratchFile(
  state: KeyValueStateMachine,
  scratch: StateFileOptions,
  directory: string,
): Promise<void> {
  await new StateKeeper({ ...scratch, state }).commit();
  const { current } = scratch.files;
  if (current?.table.path === undefined) throw new Error('the state has no file');
  await scratch.files.close();
  await rename(current.table.path, join(directory, current.name));
}

export const scratchPrefix = '.synod-scratch-';

/** Gives a command a place for a state that exceeds the memory, and removes it afterwards. */
export async function withScratchState<Value>(
  parent: string,
  use: (scratch: StateFileOptions) => Promise<Value>,
): Promise<Value> {
  const directory = join(parent, scratchPrefix + randomUUID());
  const disk = nodeDisk(directory);
  const open = disk.openTable?.bind(disk);
  if (open !== undefined) {
    // A small state needs no directory, and so leaves none if the process is killed.
    disk.openTable = async (name, options) => {
      await mkdir(directory, { recursive: true, mode: directoryMode });
      return open(name, options);
    };
  }
  const files = new StateFiles(disk, []);
  try {
    return await use({ files, memoryBytes: fittingStateMemoryBytes(), clock: realClock });
  } finally {
    await files.close();
    await rm(directory, { recursive: true, force: true });
  }
}
