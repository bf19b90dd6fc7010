import { tmpdir } from 'node:os';
import { setMaxListeners } from 'node:events';
import { existsSync } from 'node:fs';
import type { MigrationOptions, MigrationProgress } from '../../migration/copy.js';
import { Endpoints, MigrationError } from '../../migration/endpoints.js';
import { FencedMigration, type FenceOptions, type Standing } from '../../migration/fenced.js';
import { Migration } from '../../migration/migration.js';
import { rehearse } from '../../migration/rehearsal.js';
import { describeSystemError } from '../../runtime/errors.js';
import { withScratchState } from '../../server/scratch-state.js';
import { realRandom } from '../../nodejs/random.js';
import { clientCredentials } from '../credentials.js';
import { CommandFailure, exitCodes, wrongUsage, type ExitCode } from '../errors.js';
import { formatSize } from '../format.js';
import { printFields } from '../snapshot/commands.js';
import { printJson, type Terminal } from '../terminal.js';
import { channelsToEtcd, channelsToSynod, type ClusterFlags } from './clusters.js';

interface MigrateFlags extends ClusterFlags {
  /** Milliseconds. */
  readonly timeout: number;
  readonly fence?: boolean;
  readonly abort?: boolean;
  readonly confirm?: boolean;
  readonly dryRun?: boolean;
  readonly changeoverFile?: string;
  readonly json?: boolean;
}

const lineIntervalMs = 2000;

function progressPrinter(
  { changeoverFile: file, fence }: MigrateFlags,
  terminal: Terminal,
): MigrationOptions['onProgress'] {
  const trigger = file === undefined ? 'press Enter' : `create ${file}`;
  const prompt = fence
    ? `${trigger} to stop the writes to etcd`
    : `cut the clients off from etcd, then ${trigger}`;
  let phase: MigrationProgress['phase'] | undefined;
  let nextLineMs = 0;
  return (progress) => {
    const isNew = progress.phase !== phase;
    ({ phase } = progress);
    if (isNew && phase === 'following') terminal.note(`ready for the changeover: ${prompt}`);
    const name = phase === 'waiting' ? 'waiting for the writes to etcd to stop' : phase;
    const text = `${name}: ${'bytes' in progress ? formatSize(progress.bytes) : `revision ${progress.revision}, lag ${progress.lagRevisions}`}`;
    if (terminal.isInteractive) terminal.progress(text);
    else if (isNew || performance.now() >= nextLineMs) {
      nextLineMs = performance.now() + lineIntervalMs;
      terminal.note(text);
    }
  };
}

/** An old file must not start a changeover. @throws CommandFailure */
function checkNoChangeoverFile({ changeoverFile: file }: MigrateFlags): void {
  if (file !== undefined && existsSync(file))
    throw wrongUsage(`${file} already exists; remove it, and create it for the changeover`);
}

function changeoverTrigger(
  { changeoverFile: file, dryRun, abort, confirm }: MigrateFlags,
  terminal: Terminal,
): () => boolean {
  if (dryRun ?? abort ?? confirm) return () => false;
  if (file !== undefined) return () => existsSync(file);
  const input = terminal.openInput();
  let [isAsked, isDue] = [false, false];
  // A key that was pressed before the prompt is no answer to it.
  input.on('data', () => (isDue ||= isAsked || !('isTTY' in input)));
  return () => {
    isAsked = true;
    if (!isDue && input.readableEnded)
      throw new MigrationError('standard input has ended; use --changeover-file');
    return isDue;
  };
}

async function printRehearsal(
  options: FenceOptions,
  flags: MigrateFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const { figures, obstacles, notes } = await withScratchState(tmpdir(), (scratch) =>
    rehearse(options, scratch, flags.fence === true),
  );
  if (flags.json) printJson(terminal, { ...figures, obstacles, notes });
  else {
    printFields(figures, flags, terminal);
    for (const note of notes) terminal.note(`note: ${note}`);
    for (const obstacle of obstacles) terminal.note(`obstacle: ${obstacle}`);
  }
  return obstacles.length === 0 ? exitCodes.done : exitCodes.refused;
}

const unfencedWarning =
  'warning: without --fence, nothing stops a client that still uses etcd. Its writes are lost, and its locks can get second holders';

const standings: Readonly<Record<Standing, string>> = {
  unchanged: 'etcd is unchanged, and the command can be run again',
  undecided:
    'etcd may be fenced, and Synod may have opened. Do not disarm the alarm; run the command with --fence or --abort',
  aborted: 'Synod stays closed, but etcd may still be fenced; run the command with --abort',
  cleared: 'Synod stays closed, the alarm of this migration is cleared, and the command can be run again',
  holding: "Synod serves, and holds etcd's leases until `synod migrate --confirm`",
  confirmed: 'Synod serves, and the migration is confirmed',
};

/** An interruption is a failure too, so that a script does not go on to redirect the clients. */
function failureOf(error: unknown, standing: string, { interrupted }: Terminal): CommandFailure {
  if (error instanceof CommandFailure) return error;
  const cause = interrupted.aborted ? 'interrupted' : describeSystemError(error);
  const isUnreachable =
    error instanceof MigrationError && (error.code === 'UNAVAILABLE' || error.code === 'DEADLINE_EXCEEDED');
  return new CommandFailure({
    kind: isUnreachable ? 'unreachable' : 'refused',
    message: `${cause}; ${standing}`,
  });
}

async function migrateByReads(
  options: FenceOptions,
  flags: MigrateFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const migration = new Migration(options);
  try {
    if (flags.dryRun) return await printRehearsal(options, flags, terminal);
    checkNoChangeoverFile(flags);
    terminal.note(unfencedWarning);
    printFields({ ...(await migration.run()) }, flags, terminal);
    terminal.note('Synod is open: direct the clients to it, and stop etcd');
    return exitCodes.done;
  } catch (error) {
    const opening = 'etcd is unchanged, and Synod may have opened, which its /readyz shows';
    throw failureOf(error, migration.isOpening ? opening : standings.unchanged, terminal);
  }
}

async function migrateWithFence(
  options: FenceOptions,
  flags: MigrateFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const migration = new FencedMigration(options);
  try {
    if (flags.abort) {
      const ids = await migration.abort();
      terminal.note('the migration is aborted, and etcd has no alarm');
      return printFields({ endedLeases: ids.length }, flags, terminal, {
        endedLeaseIds: ids.map((id) => BigInt(id).toString(16)).sort(),
      });
    }
    if (flags.confirm) return printFields({ revision: await migration.confirm() }, flags, terminal);
    const result = await migration.run(() => checkNoChangeoverFile(flags));
    return printFields({ ...result }, flags, terminal);
  } catch (error) {
    throw failureOf(error, standings[migration.standing], terminal);
  }
}

/** @throws CommandFailure */
export async function migrateCommand(flags: MigrateFlags, terminal: Terminal): Promise<ExitCode> {
  const run = realRandom.hex(32);
  const finished = new AbortController();
  const signal = AbortSignal.any([terminal.interrupted, finished.signal]);
  setMaxListeners(0, signal);
  const isChangeoverDue = changeoverTrigger(flags, terminal);
  const etcd = new Endpoints('etcd', await channelsToEtcd(flags), flags.timeout, signal);
  const credentials = await clientCredentials(flags);
  const synod = new Endpoints('Synod', channelsToSynod(flags, credentials, run), flags.timeout, signal);
  const options: FenceOptions = {
    etcd,
    synod,
    run,
    // etcd shows this id to every client, so it must reveal nothing of the run.
    alarmId: String(BigInt(`0x1${realRandom.hex(14)}`)),
    hasCredentials: (credentials.user ?? credentials.token ?? credentials.tls?.cert) !== undefined,
    isChangeoverDue,
    onProgress: progressPrinter(flags, terminal),
    onNote: (text) => terminal.note(text),
  };
  const usesFence = !flags.dryRun && (flags.fence ?? flags.abort ?? flags.confirm);
  try {
    return await (usesFence ? migrateWithFence : migrateByReads)(options, flags, terminal);
  } finally {
    finished.abort();
    etcd.close();
    synod.close();
  }
}
