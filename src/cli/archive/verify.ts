import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { errorMessage } from '../../runtime/errors.js';
import type { Archive } from '../../backup/archive/archive.js';
import { cutEnds } from '../../backup/archive/ends.js';
import type { ArchivedHistory } from '../../backup/archive/histories.js';
import { isOfCluster } from '../../backup/archive/names.js';
import { defaultBackups } from '../../bootstrap/defaults.js';
import { LatestStates, type LatestState } from '../../backup/archive/latest.js';
import { call, type ClientFlags } from '../client.js';
import { CommandFailure, storageFailure, type ExitCode } from '../errors.js';
import { formatSize } from '../format.js';
import { refused } from '../shards/calls.js';
import { exists, fileFailure, withProgress, type ShowProgress } from '../snapshot/commands.js';
import type { Terminal } from '../terminal.js';
import { hasReason, liveStates } from '../../backup/key-states.js';
import { chooseHistory, isLive, liveHistory, type LiveHistory } from './live-history.js';
import { openArchive, readAttemptsLimit } from './moment.js';
import { presentRevision } from './present.js';
import { Rehearsal } from '../../backup/restore/rehearsal.js';
import { printVerification, type Verdict, type Verification } from './verify-report.js';

interface VerifyFlags extends ClientFlags {
  readonly history?: string;
  readonly scratchDir?: string;
  /** Milliseconds. */
  readonly maxAge?: number;
}

interface LiveCluster extends LiveHistory {
  /** Has every write that was acknowledged before the command. */
  readonly revision: number;
  /** A working archive has that revision by this time of `performance.now`. */
  readonly archivedByMs: number;
}

interface Context {
  readonly flags: VerifyFlags;
  readonly terminal: Terminal;
  /** Undefined if the backup is compared with no cluster. */
  readonly live: LiveCluster | undefined;
  readonly rehearsal: Rehearsal;
  readonly show: ShowProgress;
}

const allKeys = { prefix: '' };
/** A replica archives five times a second. */
const archiveLagLimitMs = 5000;
const archivePollMs = 500;
/** The alert for old backups has the same limit. */
const backupAgeLimitMs = 2 * defaultBackups.intervalMs;

/** @throws CommandFailure unless all keys can be read */
async function contactCluster(flags: VerifyFlags, terminal: Terminal): Promise<LiveCluster> {
  const revision = await presentRevision([allKeys], flags, terminal);
  const archivedByMs = performance.now() + archiveLagLimitMs;
  return { ...(await liveHistory(flags, terminal)), revision, archivedByMs };
}

/** Whether a restore would lack more recent writes than is allowed. Without a cluster, only an explicit limit counts. */
function isBehind(
  { file, timeMs }: LatestState,
  history: ArchivedHistory,
  { flags, live }: Context,
): boolean {
  if (live === undefined ? flags.maxAge === undefined : file.revision >= live.revision) return false;
  const { maxAge = history.stretches.length > 0 ? 0 : backupAgeLimitMs } = flags;
  return maxAge === 0 || timeMs === undefined || Date.now() - timeMs > maxAge;
}

/** Returns a verdict if the cluster lacks the revision. @throws CommandFailure */
const readCluster = (
  revision: number,
  { flags, terminal, rehearsal, show }: Context,
): Promise<Verdict | undefined> =>
  call('list', flags, terminal, async (clerk, limits) => {
    show('reading the cluster');
    try {
      // In a request, 0 would mean the present revision.
      if (revision > 0) await rehearsal.expect(liveStates(clerk, allKeys, { ...limits, revision }));
      return undefined;
    } catch (error) {
      if (hasReason(error, 'REVISION_COMPACTED')) return 'compacted';
      if (hasReason(error, 'REVISION_IN_FUTURE')) return 'other-history';
      throw error;
    }
  });

/**
 * Returns undefined if the archive may still catch up with the cluster.
 * @param checkStartMs when the opening of the archive began
 */
async function verify(
  archive: Archive,
  checkStartMs: number,
  context: Context,
): Promise<Verification | undefined> {
  const { flags, live, rehearsal, show } = context;
  const { directory } = archive;
  const states = await LatestStates.in(archive);
  const history = states.histories.length === 0 ? undefined : chooseHistory(states, flags.history, live);
  const latest = history && (await states.find(history));
  // No replica continues the files of an earlier cluster.
  const segments = archive.segments.filter((file) => !history || isOfCluster(file, history.clusterId));
  const problems = [...archive.problems, ...(await cutEnds(segments))];
  if (history === undefined || latest === undefined)
    throw storageFailure(
      [`${directory} has nothing that can be restored`, ...problems.slice(0, 3)].join('; '),
    );
  const checkMs = performance.now() - checkStartMs;

  const isOther =
    live !== undefined && live.names.length > 0 && history.names.size > 0 && !isLive(history, live);
  const isLate = !isOther && isBehind(latest, history, context);
  if (isLate && history.stretches.length > 0 && checkStartMs < (live?.archivedByMs ?? 0)) return undefined;

  // The cluster is read first, because it may compact the revision during the restore.
  let verdict: Verdict | undefined;
  if (live === undefined) verdict = 'restorable';
  else if (isOther) verdict = 'other-history';
  else verdict = await readCluster(latest.file.revision, context);

  show('restoring');
  const restoreStartMs = performance.now();
  const keys = await rehearsal.restore(latest.file, (bytes) => show(`restoring: ${formatSize(bytes)}`));
  const restoreMs = Math.round(checkMs + performance.now() - restoreStartMs);

  show('comparing');
  const comparison =
    verdict === undefined ? await rehearsal.compare() : { differentKeys: 0, differences: [] };
  if (comparison.differentKeys > 0) verdict = 'different';
  else if (problems.length > 0) verdict = 'damaged';
  else if (isLate && verdict !== 'other-history') verdict = 'behind';
  return {
    verdict: verdict ?? 'equal',
    historyId: history.id,
    latest,
    clusterRevision: live?.revision ?? null,
    keys,
    restoreMs,
    ...comparison,
    problems,
  };
}

/** Each attempt has a scratch directory of its own. */
async function verifyLatest(
  directory: string,
  scratchDir: string,
  context: Omit<Context, 'rehearsal'>,
): Promise<Verification> {
  const { interrupted } = context.terminal;
  for (let attempt = 1; ;) {
    const scratch = await mkdtemp(join(scratchDir, 'synod-verify-'));
    const rehearsal = new Rehearsal(scratch, interrupted);
    let archive: Archive | undefined;
    try {
      context.show('checking the files');
      const checkStartMs = performance.now();
      archive = await openArchive(directory);
      const verification = await verify(archive, checkStartMs, { ...context, rehearsal });
      if (verification !== undefined) return verification;
      await sleep(archivePollMs, undefined, { signal: interrupted });
    } catch (error) {
      if (interrupted.aborted || !(await archive?.isOutdated())) throw error;
      if (attempt === readAttemptsLimit)
        throw storageFailure(
          `${errorMessage(error)}; files in ${directory} were deleted during each of ${attempt} attempts, so raise --backup-keep or verify a copy`,
        );
      attempt += 1;
    } finally {
      await rehearsal.close();
      await rm(scratch, { recursive: true, force: true });
    }
  }
}

/** @throws CommandFailure */
export async function verifyCommand(
  directory: string,
  flags: VerifyFlags,
  terminal: Terminal,
  command: Command,
): Promise<ExitCode> {
  if (flags.viewService !== undefined) throw refused('primary-backup has no scheduled backups');
  if (!(await exists(directory))) throw storageFailure(`${directory}: no such directory`);
  const comparesLive = command.getOptionValueSource('endpoints') !== 'default';
  const { scratchDir = tmpdir() } = flags;
  try {
    const live = comparesLive ? await contactCluster(flags, terminal) : undefined;
    const result = await withProgress(flags, terminal, (show) =>
      verifyLatest(directory, scratchDir, { flags, terminal, live, show }),
    );
    return printVerification(result, flags, terminal);
  } catch (error) {
    if (terminal.interrupted.aborted)
      throw new CommandFailure({ kind: 'no-verdict', message: 'interrupted; nothing was verified' });
    throw fileFailure(error, scratchDir);
  }
}
