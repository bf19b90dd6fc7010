// etcd's --force-new-cluster: the last member of a cluster that has lost its majority continues alone. It may lack writes that the
// lost members acknowledged, so it must never meet them again, nor issue their revisions. It therefore takes the same steps as an
// operator with `synod member salvage` and `synod snapshot restore`, and becomes a new cluster.

import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { nodeDisk, readOnlyDisk } from '../nodejs/disk.js';
import { recordForced, wasForced } from '../replica/directory/forced.js';
import { storedIdentity } from '../replica/directory/identity.js';
import { combineSurvivors, salvageState, type SalvageReport } from '../replica/directory/salvage.js';
import { silentLogger, type Logger } from '../runtime/logger.js';
import { backupProblem } from '../state/shards/holdings.js';
import { writeState } from '../backup/save-directory.js';
import { engineNamed } from '../bootstrap/engines.js';
import { ReplicaFiles } from '../bootstrap/layout.js';
import { SnapshotError } from '../backup/restore/errors.js';
import { restoreSnapshot } from '../backup/restore/restore.js';

export interface ForceOptions {
  readonly dataDirectory: string;
  /** The address at which later members reach this one. */
  readonly peerAddress: string;
  readonly logger: Logger;
  /** Called at named points; tests crash the process there. */
  readonly trace?: (event: string) => void;
}

/**
 * Makes a member the only one of a new cluster, unless it is new or its last start had the flag too.
 * @throws SnapshotError, and the directory is unchanged; what `ReplicaFiles.open` throws
 */
export async function forceNewCluster(options: ForceOptions): Promise<void> {
  const { dataDirectory, peerAddress, logger, trace } = options;
  const files = await ReplicaFiles.open(dataDirectory, 'etcd', trace);
  try {
    const identity = await storedIdentity(files.disk);
    if (identity?.phase !== 'born') return;
    if (await wasForced(files.disk)) {
      logger.warn(
        'force-new-cluster-ignored',
        'ignoring --force-new-cluster, because the last start had it too; it takes effect again after one start without it',
      );
      return;
    }
    let outcome = {};
    const keptIn = await files.replace(async (target, scratch) => {
      const path = join(scratch, 'salvaged');
      const { through, lostSlots } = await salvage(files.path, path);
      const { clusterId, revision } = await restoreSnapshot({
        path,
        dataDirectory: target,
        id: identity.replica,
        peers: [{ id: identity.replica, address: peerAddress }],
        engine: identity.engine,
        // No other member restores this file, so the id need not be reproducible.
        clusterToken: randomUUID(),
      });
      await recordForced(nodeDisk(target), true);
      outcome = { clusterId, revision, through, lostSlots };
      return clusterId;
    });
    logger.warn(
      'new-cluster-forced',
      'this member is now the only one of a new cluster; writes that only the other members had are lost',
      { ...outcome, keptIn },
    );
  } finally {
    await files.release();
  }
}

/** Saves the state of a locked directory, with its votes. @throws SnapshotError */
async function salvage(directory: string, path: string): Promise<SalvageReport> {
  const survivor = await salvageState(readOnlyDisk(directory), engineNamed, silentLogger);
  try {
    const { state, report } = combineSurvivors([survivor]);
    // The flag accepts the loss of what only the others had. It does not accept damage that the operator has not seen.
    const problem = report.problems[0] ?? backupProblem(state.administration.sharding, 'synod');
    if (problem !== undefined || state.applied === undefined)
      throw new SnapshotError(
        `cannot force a new cluster from ${directory}: ${problem ?? 'it has no state'}. Nothing was changed. ` +
          'Use another member, a backup, or `synod member salvage`',
      );
    await writeState(state, state.applied, { path, signal: new AbortController().signal });
    return report;
  } finally {
    await survivor.close();
  }
}
