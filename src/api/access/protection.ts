/**
 * An access file is a flag of one process, which the next replica or a restore can lack. A replica with a file therefore marks the
 * replicated users as protected, and a replica with neither a file nor enabled users then serves no client. The mark says nothing about
 * the content of the file, so that a lost one can be rewritten. It reaches other groups, backups and the archive with the users.
 */

import type { ServiceBackend } from '../../replica/requests/service-backend.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import { isClosed, missingAccessFile, needsAccessFile } from '../../state/administration.js';
import { noArguments } from '../../state/auth/changes.js';
import { rootGroup } from '../../state/shards/map.js';
import { barrier, internalCall } from '../call/call.js';
import { taskRunner } from '../call/pipeline.js';
import { changeTask, unchanged } from '../call/task.js';

const retryMs = 50;

/** Returns whether the cluster has the mark. @throws CallError */
async function mark(replica: ServiceBackend, signal: CancelSignal): Promise<boolean> {
  const { sharding } = replica.administration;
  const canChangeUsers = !isClosed(replica.administration) && (sharding?.group ?? rootGroup) === rootGroup;
  if (!canChangeUsers || !replica.hasLeader || !replica.view().recordsProtection) return false;
  const call = { ...internalCall(), signal };
  // The local state can have a mark that root has lifted since.
  await barrier(call, replica);
  if (replica.administration.auth.isProtected === true) return true;
  const change = { ...noArguments, action: 'protect' } as const;
  await taskRunner(replica).run(changeTask({ kind: 'change-auth', change }, unchanged), call);
  return true;
}

/** Sets the mark once for each start, so that root can lift it while the replicas still run with their files. */
export async function recordProtection(
  replica: ServiceBackend,
  clock: Clock,
  signal: CancelSignal,
): Promise<void> {
  while (!signal.aborted && (replica.administration.sharding?.group ?? rootGroup) <= rootGroup) {
    if (await mark(replica, signal).catch(() => false)) return;
    await clock.sleep(retryMs, signal);
  }
}

/** For a replica without an access file. Logs each time that it begins to need one. */
export function reportMissingFile(replica: ServiceBackend, logger: Logger): void {
  let wasMissing = false;
  const check = (): void => {
    const isMissing = needsAccessFile(replica.administration);
    if (isMissing && !wasMissing)
      logger.error('access-file-missing', `serving no client: ${missingAccessFile}`);
    wasMissing = isMissing;
  };
  replica.stateChanged.add(check);
  check();
}
