/** macOS can lock a file or a directory while it opens it. Such a lock ends when the descriptor is closed, and so with the process. */
import { constants } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { constants as osConstants } from 'node:os';
import { codeOf } from './disk.js';

/** `O_EXLOCK`, for which Node.js has no constant. */
const exclusiveLockFlag = 0x20;

/** The garbage collector would close a handle that its caller has dropped. */
const heldHandles = new Set<FileHandle>();

export interface Flock {
  release(): Promise<void>;
}

/**
 * Returns undefined on another system than macOS, and on a file system without locks.
 * @throws Error with the code `EAGAIN` if the path is already locked
 */
export async function flock(path: string): Promise<Flock | undefined> {
  if (process.platform !== 'darwin') return undefined;
  try {
    const handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK | exclusiveLockFlag);
    heldHandles.add(handle);
    return {
      release: () => {
        heldHandles.delete(handle);
        return handle.close();
      },
    };
  } catch (error) {
    if (lacksLocks(error)) return undefined;
    throw error;
  }
}

/** macOS has two numbers for this, and libuv has a name only for the first. */
const lacksLocks = (error: unknown): boolean =>
  codeOf(error) === 'ENOTSUP' ||
  (error instanceof Error && 'errno' in error && error.errno === -osConstants.errno.EOPNOTSUPP);
