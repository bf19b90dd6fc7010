/**
 * An access file is a flag of one process, which the next replica or a restore can lack. A replica with a file therefore marks the
 * replicated users as protected, and a replica with neither a file nor enabled users then serves no client. The mark says nothing about
 * the content of the file, so that a lost one can be rewritten. It reaches other groups, backups and the archive with the users.
 *
 * A replica that has only a CA for its clients sets a weaker mark, which that CA satisfies too.
 */

import type { ServiceBackend } from '../../replica/service-backend.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Logger } from '../../runtime/logger.js';
import { isClosed } from '../../state/administration.js';
import { noArguments } from '../../state/auth/changes.js';
import { missingProtection, type ProtectionGaps } from '../../state/protection.js';
import { rootGroup } from '../../state/shards/map.js';
import { barrier, internalCall } from '../call/call.js';
import { taskRunner } from '../call/pipeline.js';
import { changeTask, unchanged } from '../call/task.js';

const retryMs = 50;

/** The field of `Auth` that each change sets. */
const marks = { protect: 'isProtected', 'require-certificates': 'needsCertificates' } as const;
type Marking = keyof typeof marks;

/** Returns whether the cluster has the mark. @throws CallError */
async function mark(replica: ServiceBackend, action: Marking, signal: CancelSignal): Promise<boolean> {
  const { sharding } = replica.administration;
  const canChangeUsers = !isClosed(replica.administration) && (sharding?.group ?? rootGroup) === rootGroup;
  if (!canChangeUsers || !replica.hasLeader) return false;
  const call = { ...internalCall(), signal };
  // The local state can have a mark that root has lifted since.
  await barrier(call, replica);
  if (replica.administration.auth[marks[action]] === true) return true;
  const change = { ...noArguments, action };
  await taskRunner(replica).run(changeTask({ kind: 'change-auth', change }, unchanged), call);
  return true;
}

/** Sets the mark once for each start, so that root can lift it while the replicas still run with their files. */
export async function recordProtection(
  replica: ServiceBackend,
  action: Marking,
  clock: Clock,
  signal: CancelSignal,
): Promise<void> {
  while (!signal.aborted && (replica.administration.sharding?.group ?? rootGroup) <= rootGroup) {
    if (await mark(replica, action, signal).catch(() => false)) return;
    await clock.sleep(retryMs, signal);
  }
}

/** Logs each time that a replica begins to lack a protection. */
export function reportMissingProtection(replica: ServiceBackend, gaps: ProtectionGaps, logger: Logger): void {
  let reported = '';
  const check = (): void => {
    const problem = missingProtection(replica.administration, gaps);
    if (problem !== '' && problem !== reported)
      logger.error('protection-missing', `serving no client: ${problem}`);
    reported = problem;
  };
  replica.stateChanged.add(check);
  check();
}
