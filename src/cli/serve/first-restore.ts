import { isOfCluster } from '../../backup/archive/names.js';
import type { GapEnd } from '../../backup/archive/users-at.js';
import { explained } from '../../backup/restore/errors.js';
import { restoreSnapshot } from '../../backup/restore/restore.js';
import { savedOpening } from '../../backup/restore/saved-file.js';
import type { MemberOption } from '../../bootstrap/members.js';
import { realRandom } from '../../nodejs/random.js';
import type { NewestBackup } from '../../replica/membership/restoring-seat.js';
import type { Logger } from '../../runtime/logger.js';
import { formatTime } from '../archive/time.js';
import { CommandFailure, wrongUsage } from '../errors.js';
import { archivedFields, archivedRestore, type ArchivedRestore } from '../snapshot/archived.js';
import { fileFailure } from '../snapshot/commands.js';
import { refuseContinuedFile } from '../snapshot/continued-file.js';
import type { Terminal } from '../terminal.js';
import type { RestoreMoment } from './flags.js';

export interface FirstRestoreFlags {
  readonly restoreFrom?: string;
  readonly restoreAt?: RestoreMoment;
  readonly restoreHistory?: string;
  readonly restoreUsers?: GapEnd;
  readonly restoreDiscard?: string;
  readonly restoreIgnoreArchive?: boolean;
  readonly restoreOn?: number;
}

interface Restore {
  readonly path: string;
  readonly dataDirectory: string;
  readonly engine: string;
  readonly member: MemberOption;
  /** Finds the newest backup of each seat. */
  readonly newestBackups: () => Promise<NewestBackup[]>;
}

/** As many characters of a cluster id as `synod backup list` shows. */
const shortIdLength = 8;

/**
 * Flags that stay set after a restore would repeat it at the next loss, and drop all that was written in between. Each restore draws a
 * new cluster id, so a `--restore-discard` that stays set does not fit the next time.
 * @throws CommandFailure if the newest backup can be of a cluster that these flags have begun
 */
async function refuseRepetition(
  { path, newestBackups }: Restore,
  archived: ArchivedRestore | undefined,
  { restoreDiscard }: FirstRestoreFlags,
): Promise<void> {
  const backups = await newestBackups();
  const newest = backups.sort((one, other) => one.timeMs - other.timeMs).at(-1);
  if (newest === undefined) return;
  const clusterId =
    archived?.moment.history.clusterId ?? (await explained(path, () => savedOpening(path))).header?.clusterId;
  if (clusterId !== undefined && isOfCluster(newest, clusterId)) return;
  // Such a cluster was founded while these flags were not set.
  if (archived && newest.wasFoundedEmpty) return;
  const later = newest.owner.replaceAll(/^synod-|-\d+-$/g, '').slice(0, shortIdLength);
  if (restoreDiscard === later) return;
  throw wrongUsage(
    `the newest backup, of ${formatTime(newest.timeMs)}, is of the later cluster ${later}, whose writes this restore would lose. ` +
      `Restore that cluster instead (see \`synod backup list\`), or add --restore-discard ${later}`,
  );
}

/** The steps that are shared with `synod snapshot restore` name the flags of that command. */
function withOwnFlags({ details }: CommandFailure, { id }: MemberOption): CommandFailure {
  const message = details.message
    .replace('--at or --at-revision', '--at')
    .replace('--at and --at-revision need', '--at needs')
    .replace('restore that file, without --at', `restore that file with --restore-on ${id}, without --at`)
    .replaceAll(/(?<!\S)--(at|history|users)(?:-revision)?\b/g, '--restore-$1');
  return new CommandFailure({ ...details, message });
}

/** Restores the backup of `--restore-from` as a cluster of one member. @throws CommandFailure */
export async function restoreFirst(
  restore: Restore,
  flags: FirstRestoreFlags,
  logger: Logger,
  terminal: Terminal,
): Promise<void> {
  const { path, dataDirectory, engine, member } = restore;
  const { restoreAt, restoreHistory, restoreUsers, restoreIgnoreArchive } = flags;
  const fail = (error: unknown): Promise<never> =>
    Promise.reject(withOwnFlags(fileFailure(error, path), member));
  const archived = await archivedRestore(
    path,
    {
      ...restoreAt?.flags,
      ...(restoreHistory !== undefined && { history: restoreHistory }),
      ...(restoreUsers !== undefined && { users: restoreUsers }),
      dataDir: dataDirectory,
      json: true,
    },
    { group: 0, peers: member.address, memberCount: 1, ids: [member.id] },
    terminal,
  ).catch(fail);
  await refuseRepetition(restore, archived, flags).catch(fail);
  if (archived === undefined && !restoreIgnoreArchive)
    await refuseContinuedFile(path, {
      latest: (directory, history) =>
        `start all members with --restore-from ${directory} --restore-at latest${history}`,
      fileOnly: '--restore-ignore-archive',
    }).catch(fail);
  const { keys, completeThrough } = await restoreSnapshot({
    path,
    dataDirectory,
    id: member.id,
    peers: [member],
    engine,
    // No other member is restored, so none has to derive the same cluster id.
    clusterToken: realRandom.hex(32),
    opened: archived?.moment.file,
  }).catch(fail);
  const { atRevision = completeThrough, at } = archived ? archivedFields(archived) : {};
  logger.warn('cluster-restored', 'restored a backup; later writes are lost', { path, keys, atRevision, at });
}
