import { realClock } from '../nodejs/clock.js';
import { UnusableDirectory } from '../nodejs/directory.js';
import type { Replica } from '../replica/replica.js';
import type { Logger } from '../runtime/logger.js';
import { stateVersionOf } from '../state/versions.js';
import type { ReplicaFiles } from '../bootstrap/layout.js';

const checkIntervalMs = 100;
const retryMs = 60_000;

/**
 * Moves the files of a running replica below `member/` once the state version excludes the releases that would not find them there.
 * The version rises after the last restart of an upgrade, so the next start may be months away. Never rejects.
 */
export async function moveWhenRaised(
  files: ReplicaFiles,
  replica: Pick<Replica, 'status' | 'fail'>,
  logger: Logger,
  closing: AbortSignal,
): Promise<void> {
  if (!files.awaitsMove) return;
  const isRaised = (): boolean => stateVersionOf(replica.status().stateVersion).hasMemberDirectory;
  if (!isRaised())
    logger.warn(
      'files-beside-member',
      'the state is at the top of the data directory until the state version is raised; removing or copying member/ has no effect on it',
      { directory: files.path },
    );
  while (!closing.aborted && !isRaised()) await realClock.sleep(checkIntervalMs, closing);
  while (!closing.aborted) {
    try {
      await files.moveBelowMember();
      logger.info('files-moved', 'moved the state below member/', { directory: files.path });
      return;
    } catch (error) {
      if (!(error instanceof UnusableDirectory)) {
        replica.fail(error);
        return;
      }
      logger.warn('files-not-moved', 'cannot move the state below member/; will retry', {
        error: error.message,
      });
    }
    await realClock.sleep(retryMs, closing);
  }
}
