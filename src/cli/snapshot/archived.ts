import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { makeDirectories } from '../../nodejs/directory.js';
import type { EngineName } from '../../replica/engine/engine.js';
import { describeSystemError } from '../../runtime/errors.js';
import type { Moment } from '../../backup/archive/archive.js';
import { planRestore, type PlannedRestore, type RestoredMembers } from '../../backup/archive/restores.js';
import type { GapEnd } from '../../backup/archive/users-at.js';
import type { MemberOption } from '../../bootstrap/members.js';
import { saveRestoredAsEtcd } from '../../backup/restore/restore.js';
import { findMoment, momentText, openArchive } from '../archive/moment.js';
import { formatTime } from '../archive/time.js';
import { uncertaintyWarnings, usersGapText } from '../archive/uncertainty.js';
import { wrongUsage, type ExitCode } from '../errors.js';
import type { Terminal } from '../terminal.js';
import { fileFailure, printFields, saveFile } from './commands.js';

interface ArchiveFlags {
  readonly dataDir: string;
  /** Unix time in milliseconds. */
  readonly at?: number;
  readonly atRevision?: number;
  readonly history?: string;
  readonly users?: GapEnd;
  readonly restoreId?: string;
  readonly bumpRevision?: number;
  readonly json?: boolean;
}

export interface RestoreFlags extends ArchiveFlags {
  readonly format: 'synod' | 'etcd';
  readonly id?: number;
  readonly peers?: readonly MemberOption[];
  readonly replicas?: number;
  readonly port: number;
  readonly engine: EngineName;
  readonly group?: number;
  readonly newer?: readonly string[];
  readonly withoutUsersAndLeases?: boolean;
}

export interface ArchivedRestore extends PlannedRestore {
  readonly moment: Moment;
  readonly bumpRevision: number;
  readonly warnings: readonly string[];
}

/** @throws CommandFailure if the operator has to choose the users */
function checkUsers({ uncertainty: { users }, revision }: Moment): void {
  if (users?.needsChoice !== true) return;
  const choices =
    users.wasEnabled.later === undefined ? '--users earlier' : '--users earlier or --users later';
  throw wrongUsage(
    `${usersGapText(users, revision)}, but it may have been on at that revision. Add ${choices} to restore with authentication off`,
  );
}

const planText = ({ kind, id }: PlannedRestore): string =>
  ({
    new: `beginning the new restore ${id}`,
    joined: `joining the restore ${id}, which is incomplete in this directory; for another cluster, add --restore-id new`,
    named: `joining the restore ${id}, which --restore-id names`,
  })[kind];

function planWarnings({ isRepeated, isOvertaken }: PlannedRestore): string[] {
  const warnings: string[] = [];
  if (isRepeated)
    warnings.push(
      'this member was already restored with this id. Discard the earlier result; if that has been started, restore all members again, the first with --restore-id new',
    );
  if (isOvertaken)
    warnings.push(
      'a later restore has higher revisions; if clients have used its cluster, begin again with --restore-id new',
    );
  return warnings;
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
  if (!target && (flags.history ?? flags.users ?? flags.restoreId) !== undefined)
    throw wrongUsage('--history, --users and --restore-id need the backup directory, not a file');
  if (!target) return undefined;
  const archive = await openArchive(path);
  const moment = await findMoment(archive, target, flags);
  checkUsers(moment);
  const planned = await planRestore(archive, moment, members, flags.restoreId);
  if (planned === undefined)
    throw wrongUsage(
      '--restore-id is of another moment, other members or other files; run the command that the first restore has printed, with a copy of its directory',
    );
  const record = (): Promise<void> =>
    planned
      .record()
      .catch((error: unknown) =>
        terminal.note(
          `warning: ${path} cannot record this restore (${describeSystemError(error)}), so a later one from it can get the same cluster id and revisions`,
        ),
      );
  const warnings = [...uncertaintyWarnings(moment), ...planWarnings(planned)];
  if (!flags.json) {
    terminal.note(`restoring ${momentText(moment)}`);
    terminal.note(planText(planned));
  }
  for (const warning of warnings) terminal.note(`warning: ${warning}`);
  // A restored store is one revision beyond its keys.
  return { ...planned, record, moment, warnings, bumpRevision: planned.startRevision - moment.revision - 1 };
}

export const archivedFields = ({
  id,
  kind,
  moment: { revision, timeMs, history },
}: ArchivedRestore): Record<string, string | number> => ({
  atRevision: revision,
  ...(timeMs !== undefined && { at: formatTime(timeMs) }),
  parentHistoryId: history.id,
  restoreId: id,
  restore: kind === 'new' ? 'new' : 'joined',
});

/** Writes a file for `etcdutl snapshot restore` in place of a data directory. @throws CommandFailure */
export async function restoreForEtcd(
  restore: ArchivedRestore,
  flags: ArchiveFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const file = join(flags.dataDir, 'snapshot.db');
  await makeDirectories(flags.dataDir).catch((error: unknown) => {
    throw fileFailure(error, file);
  });
  const { keys, bytes } = await saveFile(file, flags, terminal, (output) =>
    saveRestoredAsEtcd(restore.moment.file, restore.bumpRevision, output),
  );
  await restore.record();
  const exitCode = printFields(
    { file, keys, bytes, revision: restore.startRevision, ...archivedFields(restore) },
    flags,
    terminal,
    { warnings: restore.warnings },
  );
  if (!flags.json) terminal.note(`restore each member of etcd with:\n  etcdutl snapshot restore ${file} …`);
  return exitCode;
}
