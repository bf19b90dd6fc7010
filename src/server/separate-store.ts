// An existing data directory decides to which cluster a replica belongs. Machines that have each once run alone, as a package starts
// them, would therefore serve as separate stores under flags that describe one cluster. Flags that are merely out of date do no harm:
// a cluster that has had other members, or that was restored or forced, is what its operator has made it.

import { engineNamed } from '../bootstrap/engines.js';
import { readOnlyDisk } from '../nodejs/disk.js';
import { DirectoryMismatch } from '../replica/directory/identity.js';
import { MembershipStore } from '../replica/directory/membership-store.js';
import { silentLogger } from '../runtime/logger.js';
import type { ReplicaConfig } from './config.js';
import type { ReplicaStorage } from './storage.js';

const remedies: Record<NonNullable<ReplicaConfig['peersSetting']>, string> = {
  'initial-cluster':
    'To begin without its data, move this directory aside, and start again. To keep its data, list only this member in ' +
    '--initial-cluster, and add the others with `etcdctl member add`, each with an empty directory',
  join:
    'To join without its data, move this directory aside, and start again. To keep its data, start without --join, and let the ' +
    'others join this replica',
};

/** Reads the votes too, because a restart can forget that the last write was decided. @throws StorageDamage */
async function hasAlwaysBeenAlone(path: string): Promise<boolean> {
  // Imported on demand: a usual start needs no salvage.
  const { combineSurvivors, salvageState } = await import('../replica/directory/salvage.js');
  const survivor = await salvageState(readOnlyDisk(path), engineNamed, silentLogger);
  try {
    const { state, report } = combineSurvivors([survivor]);
    const isWhole = report.problems.length === 0 && report.lostSlots === 0;
    // Ids are never used again (R19).
    return isWhole && state.membership.nextId === survivor.identity.replica + 1;
  } finally {
    await survivor.close();
  }
}

/**
 * Refuses a directory that began empty and alone, and whose cluster has never had another member. The replica must not be open yet.
 * @throws DirectoryMismatch, StorageDamage
 */
export async function refuseSeparateStore(
  { peersSetting, dataDirectory }: ReplicaConfig,
  { directory, files, me }: ReplicaStorage,
): Promise<void> {
  if (peersSetting === undefined || directory === undefined || files === undefined) return;
  if (directory.founding !== 'empty' && directory.founding !== 'kept') return;
  // This spares a cluster that has grown a second reading of its state.
  if (MembershipStore.recordedPeers(directory).peers.some(({ replica }) => replica !== me)) return;
  if (!(await hasAlwaysBeenAlone(files.path))) return;
  throw new DirectoryMismatch(
    `--${peersSetting} names other members, but ${dataDirectory} belongs to a cluster that has only ever had this one, and would ` +
      `serve as a separate store. Nothing was deleted. ${remedies[peersSetting]}`,
  );
}
