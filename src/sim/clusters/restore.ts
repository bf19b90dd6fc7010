import { defaultRevisionBump } from '../../state/limits.js';
import { KeyValueStateMachine, type KeyValueStateOptions } from '../../state/machine.js';
import type { WriteOperation } from '../../state/operation.js';
import { openDataDirectory, type DirectoryOptions } from '../../replica/directory/data-directory.js';
import type { Replica } from '../../replica/replica.js';
import { createSnapshot } from '../../state/snapshot/writer.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import { SimulatedDisk } from '../disk/disk.js';
import type { SimulatedApi } from './api.js';

/** Saves the state through one replica. Does nothing if the replica cannot serve a read. */
export function saveBackup(
  {
    replica,
    process,
    api,
  }: { readonly replica: Replica; readonly process: SimulatedProcess; readonly api: SimulatedApi },
  onSaved: (backup: readonly Uint8Array[]) => void,
): void {
  const save = async () => {
    const backup: Uint8Array[] = [];
    for await (const { chunk } of replica.save(new AbortController().signal, api.allGroups?.readAll))
      if (chunk.content.length > 0) backup.push(chunk.content);
    onSaved(backup);
  };
  process.after(0, () => void save().catch(() => undefined));
}

type Directory = Pick<DirectoryOptions, 'expected' | 'newClusterId' | 'segmentBytes'>;

/** The monitors of random runs must know the first revision beforehand. */
export type RestoredRevision = 'fixed' | 'from-clock';

/** The machines of a new cluster before their first start. */
export interface RestoredBackup {
  /** One Put for each entry of the backup. */
  readonly initial: readonly WriteOperation[];
  readonly revisionBump: number;
  readonly firstSlot: number;
  readonly disks: readonly SimulatedDisk[];
}

/** Restores a backup into a new data directory for each replica, with or without a bump of the revision. */
export async function restoreBackup(
  simulation: Simulation,
  backup: readonly Uint8Array[],
  options: KeyValueStateOptions,
  directories: readonly Directory[],
  revision: RestoredRevision,
): Promise<RestoredBackup> {
  const state = new KeyValueStateMachine(options);
  const builder = state.builder();
  for (const chunk of backup) builder.take(chunk);
  builder.finish();
  builder.install();
  const random = simulation.randomFor(`bump of ${directories[0]?.newClusterId}`);
  const revisionBump = random.below(2) === 0 ? 0 : defaultRevisionBump;
  if (revisionBump > 0) simulation.counters.add('restores that bump the revision');
  state.beginCluster(revisionBump);
  if (revision === 'from-clock') state.markProvisional();
  // A bumped cluster also skips slots, and soon passes a multiple of 2^32.
  const { view, through = 0 } = state.snapshot();
  const firstSlot =
    revisionBump === 0 ? through + 1 : (Math.round(through / 2 ** 32) + 1) * 2 ** 32 - 1 - random.below(30);
  return {
    firstSlot,
    revisionBump,
    initial: Array.from(state.store.texts(), ([key, value]) => ({ kind: 'put', key, value })),
    disks: await Promise.all(
      directories.map((directory) =>
        restoredDisk(simulation, {
          ...directory,
          initialSnapshot:
            revisionBump === 0 ? state.snapshot() : createSnapshot({ ...view, through: firstSlot - 1 }),
        }),
      ),
    ),
  };
}

async function restoredDisk(
  simulation: Simulation,
  options: Directory & Pick<DirectoryOptions, 'initialSnapshot'>,
): Promise<SimulatedDisk> {
  const name = `restore of replica ${options.expected.replica} to ${options.newClusterId}`;
  const random = simulation.randomFor(name);
  const { clock } = simulation.newProcess(name);
  const disk = new SimulatedDisk(random);
  const fatal = (error: Error) => simulation.reportViolation('a backup can be restored', error.message);
  const { log } = await openDataDirectory({ ...options, disk, clock, random, fatal });
  await log.close();
  return disk.clone();
}
