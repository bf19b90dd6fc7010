import { tmpdir } from 'node:os';
import { ShardServiceService } from '../../../gen/synod/shard/v1/shard.js';
import type { Clerk } from '../../client/clerk.js';
import type { CallLimits } from '../../client/calls/retry-loop.js';
import { unitNamer, type UnitNamer } from '../../client/store/units.js';
import { CallError } from '../../rpc/call-error.js';
import { call, type ClientFlags } from '../client.js';
import { CommandFailure, exitCodes, wrongUsage, type ExitCode } from '../errors.js';
import { checkPrefix, defaultTimeoutMs, type EmptyPrefixFlags } from '../flags.js';
import { counted, formatDuration, shellWord } from '../format.js';
import { callAnyReplica } from '../member/calls.js';
import { refused } from '../shards/calls.js';
import { fileFailure } from '../snapshot/commands.js';
import type { Terminal } from '../terminal.js';
import { inCreationOrder } from '../../backup/undo/plan.js';
import { UndoReport } from './undo-report.js';
import { Selection } from '../../backup/undo/selection.js';
import { readUndo, type SourceFlags, type Undo } from './undo-source.js';
import { preview, UndoWriter } from '../../backup/undo/write.js';

interface UndoFlags extends SourceFlags, EmptyPrefixFlags {
  readonly exact?: readonly string[];
  readonly kubernetesNamespace?: readonly string[];
  readonly yes?: boolean;
  readonly connections?: string;
}

/** The command that does what a preview has shown. It has no password. */
function commandFor(prefixes: readonly string[], { to, seen, history }: Undo, flags: UndoFlags): string {
  const values = {
    exact: flags.exact,
    'kubernetes-namespace': flags.kubernetesNamespace,
    to,
    seen,
    archive: flags.archive,
    history,
    connections: flags.ignoresVariables ? flags.connections : undefined,
    endpoints: flags.endpoints.join(),
    timeout: flags.timeout === defaultTimeoutMs ? undefined : formatDuration(flags.timeout),
    ca: flags.ca,
    cert: flags.cert,
    key: flags.key,
    'token-file': flags.tokenFile,
    user: flags.user,
    'password-file': flags.passwordFile,
  };
  const options = Object.entries(values).flatMap(([name, given = []]) =>
    [given].flat().flatMap((value) => [`--${name}`, `${value}`]),
  );
  const words = [
    ...options,
    ...(flags.allowEmptyPrefix ? ['--allow-empty-prefix'] : []),
    ...(flags.deleteNew ? ['--delete-new'] : []),
    '--yes',
  ];
  const resemblesFlag = prefixes.some((prefix) => prefix.startsWith('-'));
  return ['synod', 'undo', ...(resemblesFlag ? [...words, '--', ...prefixes] : [...prefixes, ...words])]
    .map(shellWord)
    .join(' ');
}

/** Without the rules, as while group 1 is down, the writer finds the units by the refusals of its transactions. */
async function unitsOf(flags: ClientFlags, terminal: Terminal): Promise<UnitNamer> {
  const map = await callAnyReplica(ShardServiceService.query, {}, flags, terminal);
  return unitNamer(map instanceof CallError ? [] : (map?.rules ?? []));
}

/** The outcome in the error of a transaction is not that of the earlier ones. */
function afterWrites({ details }: CommandFailure, keyCount: number): CommandFailure {
  const cause = details.message.replace(/; (nothing was written|outcome unknown).*/, '');
  const message = `${cause}; the undo is incomplete after ${counted(keyCount, 'key')}; run the same command again`;
  return new CommandFailure({ ...details, message, outcome: 'unknown' });
}

/** @throws CommandFailure */
export async function undoCommand(
  prefixes: readonly string[],
  flags: UndoFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  const { exact = [], kubernetesNamespace = [], yes = false, json = false } = flags;
  for (const prefix of prefixes) checkPrefix(prefix, flags);
  const selection = new Selection(prefixes, exact, kubernetesNamespace);
  if (selection.ranges.length === 0)
    throw wrongUsage('name a prefix, a key with --exact, or --kubernetes-namespace');
  if (flags.viewService !== undefined) throw refused('primary-backup keeps no history');
  const report = new UndoReport(terminal, json);
  const run = async (clerk: Clerk, limits: CallLimits): Promise<Undo> => {
    const undo = await readUndo(selection, { clerk, limits, flags, terminal });
    if (yes) {
      const writer = new UndoWriter(clerk, limits, await unitsOf(flags, terminal), report.add);
      await writer.write(inCreationOrder(undo.steps));
    } else await preview(undo.steps, clerk, limits, report.add);
    return undo;
  };
  try {
    const undo = await call(yes ? 'undo' : 'list', flags, terminal, run);
    for (const warning of selection.warnings) report.warn(warning);
    if (undo.earlierTo !== undefined)
      report.warn(`the changes at exactly that time are kept; to undo them too, use --to ${undo.earlierTo}`);
    if (report.has('too-large'))
      report.warn(
        'a key with its compare exceeds the request limit; raise --max-request-bytes, and run the same command again',
      );
    const command = yes || report.writeCount === 0 ? undefined : commandFor(prefixes, undo, flags);
    await report.finish({ to: undo.to, seen: undo.seen, isWritten: yes, command });
    return report.has('too-large') ? exitCodes.refused : exitCodes.done;
  } catch (error) {
    const failure = fileFailure(error, tmpdir());
    throw yes && report.writeCount > 0 ? afterWrites(failure, report.writeCount) : failure;
  } finally {
    await report.close();
  }
}
