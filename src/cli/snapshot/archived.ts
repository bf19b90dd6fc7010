import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { makeDirectories } from '../../nodejs/directory.js';
import type { EngineName } from '../../replica/engine/engine.js';
import { describeSystemError } from '../../runtime/errors.js';
import { revisionAt } from '../../replica/clock-revision.js';
import type { Archive, Moment, Target } from '../../backup/archive/archive.js';
import { doubtsOfLatest } from '../../backup/archive/ends.js';
import { LatestStates } from '../../backup/archive/latest.js';
import { planRestore, type PlannedRestore, type RestoredMembers } from '../../backup/archive/restores.js';
import type { GapEnd } from '../../backup/archive/users-at.js';
import type { MemberOption } from '../../bootstrap/members.js';
import { checkClock, saveRestoredAsEtcd } from '../../backup/restore/restore.js';
import { chooseHistory } from '../archive/live-history.js';
import { findMoment, momentText, openArchive } from '../archive/moment.js';
import { formatTime } from '../archive/time.js';
import { uncertaintyWarnings, usersGapText } from '../archive/uncertainty.js';
import { storageFailure, wrongUsage, type ExitCode } from '../errors.js';
import { shellWord } from '../format.js';
import type { Terminal } from '../terminal.js';
import { fileFailure, printFields, saveFile } from './commands.js';

interface ArchiveFlags {
  readonly dataDir: string;
  /** Unix time in milliseconds. */
  readonly at?: number | 'latest';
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
  readonly ignoreArchive?: boolean;
}

export interface ArchivedRestore extends PlannedRestore {
  /** The same on every machine and at any time, unlike `latest`. */
  readonly target: Target;
  readonly moment: Moment;
  readonly warnings: readonly string[];
}

/** @throws CommandFailure if the operator has to choose the users */
function checkUsers({ uncertainty: { users }, revision }: Moment, choice: GapEnd | undefined): void {
  if (users === undefined) return;
  const { earlier, later } = users.wasEnabled;
  if (choice === undefined && later !== undefined && (earlier || later))
    throw wrongUsage(`${usersGapText(users, revision)}. Choose with --users earlier or --users later`);
  if (!users.needsChoice) return;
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

const repetitionWarning =
  'this member was already restored with this id. Discard the earlier result; if that has been started, restore all members again, the first with --restore-id new';

function requestedTarget({ at, atRevision }: ArchiveFlags): Target | 'latest' | undefined {
  if (at === undefined) return atRevision === undefined ? undefined : { revision: atRevision };
  return at === 'latest' ? at : { timeMs: at };
}

const targetFlag = (target: Target): string =>
  'timeMs' in target ? `--at ${shellWord(formatTime(target.timeMs))}` : `--at-revision ${target.revision}`;

/** Finds the state that `synod backup verify` rehearses. @throws CommandFailure unless that is the end of the archive */
async function latestTarget(
  archive: Archive,
  name: string | undefined,
): Promise<{ readonly target: Target; readonly history: string }> {
  const { directory, problems } = archive;
  const states = await LatestStates.in(archive);
  const history = chooseHistory(states, name);
  const latest = await states.find(history).catch((error: unknown) => {
    throw fileFailure(error, directory);
  });
  if (latest === undefined)
    throw storageFailure(
      [`${directory} has nothing that can be restored`, ...problems.slice(0, 3)].join('; '),
    );
  const doubts = await doubtsOfLatest(archive, history, latest);
  const isOfSeveral = states.histories.length > 1;
  const remedy =
    latest.moment === undefined
      ? 'restore that file, without --at'
      : `replace --at latest by ${targetFlag(latest.moment.target)}${isOfSeveral ? ` --history ${history.id}` : ''}`;
  if (doubts.length > 0) {
    const source = latest.moment === undefined ? `the backup ${latest.file.path}` : 'the intact part';
    throw storageFailure(
      `${directory} may lack its latest moment: ${doubts.slice(0, 3).join('; ')}. Use another copy, or accept ${source}, which ends at revision ${latest.file.revision}: ${remedy}`,
    );
  }
  if (latest.moment === undefined)
    throw wrongUsage(
      `the latest state is in the backup ${latest.file.path}, which no archive continues; ${remedy}`,
    );
  return { target: latest.moment.target, history: history.id };
}

/** Returns undefined for the restore of a single file. @throws CommandFailure */
export async function archivedRestore(
  path: string,
  flags: ArchiveFlags,
  members: RestoredMembers,
  terminal: Terminal,
): Promise<ArchivedRestore | undefined> {
  const requested = requestedTarget(flags);
  const isDirectory = (await stat(path)).isDirectory();
  if (isDirectory !== Boolean(requested))
    throw wrongUsage(
      isDirectory
        ? `${path} is a directory; add --at or --at-revision, or name a file. \`synod backup list\` shows both, and --at latest restores the newest moment`
        : '--at and --at-revision need the backup directory, not a file',
    );
  if (!requested && (flags.history ?? flags.users ?? flags.restoreId) !== undefined)
    throw wrongUsage('--history, --users and --restore-id need the backup directory, not a file');
  if (!requested) return undefined;
  const archive = await openArchive(path);
  const { target, history } =
    requested === 'latest'
      ? await latestTarget(archive, flags.history)
      : { target: requested, history: flags.history };
  const moment = await findMoment(archive, target, { users: flags.users, history, offersLatest: true });
  checkUsers(moment, flags.users);
  if (flags.bumpRevision === undefined) checkClock(archive.highestRevision);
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
          `warning: ${path} cannot record this restore (${describeSystemError(error)}), so a later one from it can get the same cluster id`,
        ),
      );
  const warnings = uncertaintyWarnings(moment);
  if (planned.isRepeated) warnings.push(repetitionWarning);
  if (requested === 'latest' && archive.problems.length > 0)
    warnings.push('the directory has damage that does not affect this moment; `synod backup list` shows it');
  if (!flags.json) {
    terminal.note(`restoring ${momentText(moment)}`);
    terminal.note(planText(planned));
  }
  for (const warning of warnings) terminal.note(`warning: ${warning}`);
  return { ...planned, record, target, moment, warnings };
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
  // A restored store is one revision beyond its keys. All members of etcd get this one file, so it can have the revision of the clock.
  const savedRevision = restore.moment.revision + 1;
  const { bumpRevision = revisionAt(Date.now()) - savedRevision } = flags;
  const { keys, bytes } = await saveFile(file, flags, terminal, (output) =>
    saveRestoredAsEtcd(restore.moment.file, bumpRevision, output),
  );
  await restore.record();
  const exitCode = printFields(
    { file, keys, bytes, revision: savedRevision + bumpRevision, ...archivedFields(restore) },
    flags,
    terminal,
    { warnings: restore.warnings },
  );
  if (!flags.json) terminal.note(`restore each member of etcd with:\n  etcdutl snapshot restore ${file} …`);
  return exitCode;
}
