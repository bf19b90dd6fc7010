import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { libcFunction } from './libc.js';

/** Assumed where the limit cannot be read: the usual default, to which Node.js adds what the system allows. */
const usualLimit = 1024;

/** The number of files and sockets that this process may have open. */
export const descriptorLimit = (): number => limitFromProc() ?? limitFromLibc() ?? usualLimit;

function limitFromProc(): number | undefined {
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1];
    return limit === undefined ? undefined : Number(limit);
  } catch {
    // Only Linux has this file.
    return undefined;
  }
}

/** Unlike `getrlimit`, this call includes the limit `kern.maxfilesperproc` of macOS, which is usually the lower one. */
function limitFromLibc(): number | undefined {
  try {
    return libcFunction('int getdtablesize(void)')();
  } catch {
    // This system has no binary of koffi.
    return undefined;
  }
}

/** Whether the process or the machine has too many open files. It passes when others are closed. */
export const lacksDescriptors = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && (error.code === 'EMFILE' || error.code === 'ENFILE');

/** Time between two attempts to open a file. */
const retryMs = 100;

/**
 * Repeats an action that opens a file until there is a descriptor for it. Clients can use up all descriptors of a process, and other
 * processes those of the machine, and neither says anything about the disk.
 */
export async function whenDescriptorsAllow<Result>(act: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await act();
    } catch (error) {
      if (!lacksDescriptors(error)) throw error;
      await sleep(retryMs);
    }
  }
}
