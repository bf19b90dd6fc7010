// The files of `synod etcd` belong below `member/`, but a release before state version 10 looks only at the top of the data directory.
// A replica can still return to that release until its own log has reached that version, so the files move at the first start after that.

import { engineNamed } from '../bootstrap/engines.js';
import type { ReplicaFiles } from '../bootstrap/layout.js';
import { UnusableDirectory } from '../nodejs/directory.js';
import { readOnlyDisk } from '../nodejs/disk.js';
import { identityFile } from '../replica/directory/identity.js';
import { salvageState } from '../replica/directory/salvage.js';
import { silentLogger, type Logger } from '../runtime/logger.js';
import { StorageDamage } from '../storage/errors.js';

/** Moves the files below `member/` if they belong there and may move. No file may be open. @throws UnusableDirectory, StorageFailure */
export async function placeFiles(files: ReplicaFiles, logger: Logger): Promise<void> {
  if (!files.awaitsMove) return;
  const names = await files.disk.list();
  if (names.length === 0) return files.moveBelowMember();
  if (!names.includes(identityFile) || !(await isRaised(files.path))) {
    logger.warn(
      'files-beside-member',
      'the state is at the top of the data directory, so removing or copying member/ has no effect on it; restart this member once the cluster serves',
      { directory: files.path },
    );
    return;
  }
  try {
    await files.moveBelowMember();
    logger.info('files-moved', 'moved the state below member/', { directory: files.path });
  } catch (error) {
    if (!(error instanceof UnusableDirectory)) throw error;
    logger.warn('files-not-moved', 'cannot move the state below member/; the next start tries again', {
      error: error.message,
    });
  }
}

/** Applies the decided slots without a change to the directory. */
async function isRaised(path: string): Promise<boolean> {
  try {
    const { state, close } = await salvageState(readOnlyDisk(path), engineNamed, silentLogger);
    await close();
    return state.version.hasMemberDirectory;
  } catch (error) {
    // The start that follows reports the damage, or repairs it.
    if (error instanceof StorageDamage) return false;
    throw error;
  }
}
