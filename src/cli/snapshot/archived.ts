import { mkdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { directoryMode } from '../../nodejs/directory.js';
import type { Moment } from '../../server/archive/archive.js';
import { planRestore, type PlannedRestore, type RestoredMembers } from '../../server/archive/restores.js';
import { saveRestoredAsEtcd } from '../../server/snapshot-save-restore.js';
import { findMoment, momentText, openArchive } from '../archive/moment.js';
import { formatTime } from '../archive/time.js';
import { wrongUsage, type ExitCode } from '../errors.js';
import { describeSystemError } from '../format.js';
import type { Terminal } from '../terminal.js';
import { printFields, saveFile } from './commands.js';

export interface ArchiveFlags {
  readonly dataDir: string;
  /** Unix time in milliseconds. */
  readonly at?: number;
  readonly atRevision?: number;
  readonly bumpRevision?: number;
  readonly json?: boolean;
}

export interface ArchivedRestore extends PlannedRestore {
  readonly moment: Moment;
  readonly bumpRevision: number;
}

/** Returns undefined for the restore of a single file. @throws CommandFailure */
export async function archivedRestore(
  path: string,
  flags: ArchiveFlags,
  members: RestoredMembers,
  terminal: Terminal,
): Promise<ArchivedRestore | undefined> {
  const { at, atRevision } = flags;
  const target = at === undefined ? atRevision && { revision: atRevision } : { timeMs: at };
  const isDirectory = (await stat(path)).isDirectory();
  if (isDirectory !== Boolean(target))
    throw wrongUsage(
      isDirectory
        ? `${path} is a directory; add --at or --at-revision, or name a file. \`synod backup list\` shows both`
        : '--at and --at-revision need the backup directory, not a file',
    );
  if (!target) return undefined;
  const archive = await openArchive(path);
  const moment = await findMoment(archive, target);
  const planned = await planRestore(archive, moment, members);
  const record = (): Promise<void> =>
    planned
      .record()
      .catch((error: unknown) =>
        terminal.note(
          `warning: ${path} cannot record this restore (${describeSystemError(error)}), so a later one can begin at the same revision`,
        ),
      );
  if (!flags.json) terminal.note(`restoring ${momentText(moment)}`);
  if (!flags.json && at !== undefined && members.ids.length === 1 && members.ids[0] !== 0)
    terminal.note(`restore the other replicas with --at "${formatTime(at)}"`);
  // A restored store is one revision beyond its keys.
  return { ...planned, record, moment, bumpRevision: planned.startRevision - moment.revision - 1 };
}

export const archivedFields = ({
  moment: { revision, timeMs },
}: ArchivedRestore): Record<string, string | number> => ({
  atRevision: revision,
  ...(timeMs !== undefined && { at: formatTime(timeMs) }),
});

/** Writes a file for `etcdutl snapshot restore` in place of a data directory. @throws CommandFailure */
export async function restoreForEtcd(
  restore: ArchivedRestore,
  flags: ArchiveFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const file = join(flags.dataDir, 'snapshot.db');
  const { keys, bytes } = await saveFile(file, flags, terminal, async (output) => {
    await mkdir(flags.dataDir, { recursive: true, mode: directoryMode });
    return saveRestoredAsEtcd(restore.moment.file, restore.bumpRevision, output);
  });
  await restore.record();
  const exitCode = printFields(
    { file, keys, bytes, revision: restore.startRevision, ...archivedFields(restore) },
    flags,
    terminal,
  );
  if (!flags.json) terminal.note(`restore each member of etcd with:\n  etcdutl snapshot restore ${file} …`);
  return exitCode;
}
