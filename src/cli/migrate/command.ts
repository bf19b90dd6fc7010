import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import type { MigrationOptions, MigrationProgress } from '../../migration/copy.js';
import { MigrationError } from '../../migration/endpoints.js';
import type { FenceOptions } from '../../migration/conditions.js';
import { FencedMigration, type Standing } from '../../migration/fenced.js';
import type { Login } from '../../migration/login.js';
import { rehearse } from '../../migration/rehearsal.js';
import { Trial } from '../../migration/trial.js';
import { withScratchState } from '../../bootstrap/scratch-state.js';
import { exitCodes, wrongUsage, type ExitCode } from '../errors.js';
import { formatSize } from '../format.js';
import { printFields } from '../snapshot/commands.js';
import type { Terminal } from '../terminal.js';
import { matchesHash, withClusters, type EtcdFlags, type SynodFlags } from './clusters.js';
import { failureOf, printRehearsal } from './output.js';

interface MigrateFlags extends SynodFlags {
  readonly from?: string;
  readonly fromCa?: string;
  readonly fromCert?: string;
  readonly fromKey?: string;
  readonly fromUser?: string;
  readonly fromPasswordFile?: string;
  readonly follow?: boolean;
  /** Milliseconds. */
  readonly proofInterval: number;
  readonly fence?: boolean;
  readonly abort?: boolean;
  readonly confirm?: boolean;
  readonly acceptLoss?: boolean;
  readonly acceptAuthRisk?: boolean;
  readonly dryRun?: boolean;
  readonly changeoverFile?: string;
  readonly json?: boolean;
}

const lineIntervalMs = 2000;

function progressPrinter(
  { changeoverFile: file }: MigrateFlags,
  terminal: Terminal,
): MigrationOptions['onProgress'] {
  const trigger = file === undefined ? 'press Enter' : `create ${file}`;
  let phase: MigrationProgress['phase'] | undefined;
  let nextLineMs = 0;
  return (progress) => {
    const isNew = progress.phase !== phase;
    ({ phase } = progress);
    if (isNew && phase === 'following')
      terminal.note(`ready for the changeover: ${trigger} to stop the writes to etcd`);
    const text = `${phase}: ${'bytes' in progress ? formatSize(progress.bytes) : `revision ${progress.revision}, lag ${progress.lagRevisions}`}`;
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
  { changeoverFile: file, dryRun, abort, confirm, follow }: MigrateFlags,
  terminal: Terminal,
): () => boolean {
  if (dryRun ?? abort ?? confirm ?? follow) return () => false;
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

const standings: Readonly<Record<Standing, string>> = {
  unchanged: 'etcd is unchanged, and the command can be run again',
  undecided:
    'etcd may be fenced, and Synod may have opened. Do not disarm the alarm; run the command with --fence or --abort',
  aborted: 'Synod stays closed, but etcd may still be fenced; run the command with --abort',
  cleared: 'Synod stays closed, the alarm of this migration is cleared, and the command can be run again',
  holding: "Synod serves, and holds etcd's leases until `synod migrate --confirm`",
  confirmed: 'Synod serves, and the migration is confirmed',
};

async function rehearseMove(
  options: FenceOptions,
  flags: MigrateFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  try {
    return printRehearsal(
      await withScratchState(tmpdir(), (scratch) => rehearse(options, scratch)),
      flags,
      terminal,
    );
  } catch (error) {
    throw failureOf(error, standings.unchanged, terminal);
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

/** A signal is the usual end of a trial. */
async function followEtcd(options: FenceOptions, flags: MigrateFlags, terminal: Terminal): Promise<ExitCode> {
  terminal.runsUntilStopped?.();
  const trial = new Trial({ ...options, proofIntervalMs: flags.proofInterval, onProgress: () => undefined });
  try {
    const revision = await trial.run();
    terminal.note('the trial is over: a migration has opened Synod');
    return printFields({ revision }, flags, terminal);
  } catch (error) {
    if (terminal.interrupted.aborted) return exitCodes.done;
    throw failureOf(error, standings.unchanged, terminal);
  }
}

const etcdFlagsOf = (flags: MigrateFlags): EtcdFlags => ({
  side: 'from',
  urls: flags.from,
  ca: flags.fromCa,
  cert: flags.fromCert,
  key: flags.fromKey,
  user: flags.fromUser,
  passwordFile: flags.fromPasswordFile,
});

/** @throws CommandFailure */
export function migrateCommand(flags: MigrateFlags, terminal: Terminal): Promise<ExitCode> {
  if ((flags.dryRun ?? flags.follow ?? flags.fence ?? flags.confirm ?? flags.abort) === undefined)
    throw wrongUsage(
      'name a step: --dry-run rehearses the move, --follow runs a trial, and --fence moves, which stops the writes to etcd',
    );
  const isChangeoverDue = changeoverTrigger(flags, terminal);
  return withClusters(flags, etcdFlagsOf(flags), terminal, ({ credentials, ...clusters }) => {
    const { user, password = '' } = credentials;
    const login: Login = {
      store: 'Synod',
      user,
      cert: flags.cert,
      hasPassword: (hash) => matchesHash(password, hash, clusters.etcd.signal),
    };
    const options: FenceOptions = {
      ...clusters,
      acceptsLoss: flags.acceptLoss === true,
      acceptsAuthRisk: flags.acceptAuthRisk === true,
      hasCredentials: (credentials.user ?? credentials.token ?? credentials.tls?.cert) !== undefined,
      login,
      isEtcdStricter: flags.fromCert !== undefined && credentials.tls?.cert === undefined,
      isChangeoverDue,
      onProgress: progressPrinter(flags, terminal),
    };
    if (flags.follow) return followEtcd(options, flags, terminal);
    return (flags.dryRun ? rehearseMove : migrateWithFence)(options, flags, terminal);
  });
}
