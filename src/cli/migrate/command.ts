import { tmpdir } from 'node:os';
import { setMaxListeners } from 'node:events';
import { existsSync } from 'node:fs';
import { Endpoints, MigrationError } from '../../migration/endpoints.js';
import { Migration, type MigrationOptions, type MigrationProgress } from '../../migration/migration.js';
import { rehearse } from '../../migration/rehearsal.js';
import { describeSystemError } from '../../runtime/errors.js';
import { withScratchState } from '../../server/scratch-state.js';
import { realRandom } from '../../nodejs/random.js';
import { CommandFailure, exitCodes, wrongUsage, type ExitCode } from '../errors.js';
import { formatSize } from '../format.js';
import { printFields } from '../snapshot/commands.js';
import { printJson, type Terminal } from '../terminal.js';
import { channelsToEtcd, channelsToSynod, type ClusterFlags } from './clusters.js';

interface MigrateFlags extends ClusterFlags {
  /** Milliseconds. */
  readonly timeout: number;
  readonly dryRun?: boolean;
  readonly changeoverFile?: string;
  readonly json?: boolean;
}

const lineIntervalMs = 2000;

function progressPrinter(
  { changeoverFile: file }: MigrateFlags,
  terminal: Terminal,
): MigrationOptions['onProgress'] {
  let phase: MigrationProgress['phase'] | undefined;
  let nextLineMs = 0;
  return (progress) => {
    const isNew = progress.phase !== phase;
    ({ phase } = progress);
    if (isNew && phase === 'following')
      terminal.note(
        `ready for the changeover: cut the clients off from etcd, then ${file === undefined ? 'press Enter' : `create ${file}`}`,
      );
    const name = phase === 'waiting' ? 'waiting for the writes to etcd to stop' : phase;
    const text = `${name}: ${'bytes' in progress ? formatSize(progress.bytes) : `revision ${progress.revision}, lag ${progress.lagRevisions}`}`;
    if (terminal.isInteractive) terminal.progress(text);
    else if (isNew || performance.now() >= nextLineMs) {
      nextLineMs = performance.now() + lineIntervalMs;
      terminal.note(text);
    }
  };
}

/** @throws CommandFailure */
function changeoverTrigger(
  { changeoverFile: file, dryRun }: MigrateFlags,
  terminal: Terminal,
): () => boolean {
  if (dryRun) return () => false;
  if (file !== undefined) {
    if (existsSync(file))
      throw wrongUsage(`${file} already exists; remove it, and create it for the changeover`);
    return () => existsSync(file);
  }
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
  options: MigrationOptions,
  flags: MigrateFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const { figures, obstacles, notes } = await withScratchState(tmpdir(), (scratch) =>
    rehearse(options, scratch),
  );
  if (flags.json) printJson(terminal, { ...figures, obstacles, notes });
  else {
    printFields(figures, flags, terminal);
    for (const note of notes) terminal.note(`note: ${note}`);
    for (const obstacle of obstacles) terminal.note(`obstacle: ${obstacle}`);
  }
  return obstacles.length === 0 ? exitCodes.done : exitCodes.refused;
}

/** An interruption is a failure too, so that a script does not go on to redirect the clients. */
function failureOf(error: unknown, { isOpening }: Migration, { interrupted }: Terminal): CommandFailure {
  const cause = interrupted.aborted ? 'interrupted' : describeSystemError(error);
  const state = isOpening ? 'Synod may have opened, which its /readyz shows' : 'the command can be run again';
  const isUnreachable =
    error instanceof MigrationError && (error.code === 'UNAVAILABLE' || error.code === 'DEADLINE_EXCEEDED');
  return new CommandFailure({
    kind: isUnreachable ? 'unreachable' : 'refused',
    message: `${cause}; etcd is unchanged, and ${state}`,
  });
}

/** @throws CommandFailure */
export async function migrateCommand(flags: MigrateFlags, terminal: Terminal): Promise<ExitCode> {
  const [run, finished] = [realRandom.hex(32), new AbortController()];
  const signal = AbortSignal.any([terminal.interrupted, finished.signal]);
  setMaxListeners(0, signal);
  const isChangeoverDue = changeoverTrigger(flags, terminal);
  const etcd = new Endpoints('etcd', await channelsToEtcd(flags), flags.timeout, signal);
  const synod = new Endpoints('Synod', await channelsToSynod(flags, run), flags.timeout, signal);
  const options = { etcd, synod, run, isChangeoverDue, onProgress: progressPrinter(flags, terminal) };
  const migration = new Migration(options);
  try {
    if (flags.dryRun) return await printRehearsal(options, flags, terminal);
    printFields({ ...(await migration.run()) }, flags, terminal);
    terminal.note('Synod is open: direct the clients to it, and stop etcd');
    return exitCodes.done;
  } catch (error) {
    throw failureOf(error, migration, terminal);
  } finally {
    finished.abort();
    etcd.close();
    synod.close();
  }
}
