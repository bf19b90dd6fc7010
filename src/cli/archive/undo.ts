import { tmpdir } from 'node:os';
import { ShardServiceService } from '../../../gen/synod/shard/v1/shard.js';
import type { Clerk } from '../../client/clerk.js';
import type { CallLimits } from '../../client/calls/retry-loop.js';
import { unitNamer, type UnitNamer } from '../../client/store/units.js';
import { realClock } from '../../nodejs/clock.js';
import { CallError } from '../../rpc/call-error.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import { call, type ClientFlags } from '../client.js';
import { CommandFailure, exitCodes, wrongUsage, type ExitCode } from '../errors.js';
import { checkPrefix, defaultTimeoutMs, type EmptyPrefixFlags } from '../flags.js';
import { counted, formatDuration, shellWord } from '../format.js';
import { callAnyReplica } from '../member/calls.js';
import { keyText, refused } from '../shards/calls.js';
import { fileFailure } from '../snapshot/commands.js';
import { hint } from '../hints.js';
import type { Terminal } from '../terminal.js';
import { ControllerGuard, ControllersMayRun } from '../../backup/undo/controllers.js';
import { inCreationOrder, isWrite, type UndoStep } from '../../backup/undo/plan.js';
import { UndoReport } from './undo-report.js';
import { Selection } from '../../backup/undo/selection.js';
import { readUndo, type SourceFlags, type Undo } from './undo-source.js';
import { preview, UndoWriter, type Outcome } from '../../backup/undo/write.js';

interface UndoFlags extends SourceFlags, EmptyPrefixFlags {
  readonly exact?: readonly string[];
  readonly kubernetesNamespace?: readonly string[];
  readonly allowPartialName?: boolean;
  readonly diff?: boolean;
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
    ...(flags.allowPartialName ? ['--allow-partial-name'] : []),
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

/** @throws CommandFailure at a step that would write a key that was probably not meant */
async function* withWholeNames(steps: Undo['steps'], selection: Selection): AsyncGenerator<UndoStep> {
  for await (const step of steps) {
    if (isWrite(step.action) && selection.isLongerName(step.key))
      throw refused(
        `a prefix ends inside the name of ${keyText(fromBinaryString(step.key))}; end it with a slash for a folder, use --exact for one key, or add --allow-partial-name`,
      );
    yield step;
  }
}

/** An undo that has skipped a key for one of these reasons is incomplete. */
const remedies: ReadonlyMap<Outcome, string> = new Map([
  [
    'changed',
    'keys that have changed since the preview were skipped; to undo those changes too, preview again without --seen',
  ],
  [
    'lock',
    'keys that are named after their lease were skipped, because only the owner of a lock may take or release it',
  ],
  ['lease-ended', 'keys whose lease has ended were skipped; their owners must write them again'],
  [
    'too-large',
    'a key with its compare exceeds the request limit; raise --max-request-bytes, and run the same command again',
  ],
]);

function* hintsFor(report: UndoReport, { to, diff }: UndoFlags): Generator<string> {
  if (report.has('new')) yield '--delete-new also deletes the keys that were created since';
  if (report.writeCount > 0 && !diff) yield '--diff shows how the values would change';
  if (report.isEmpty && 'revision' in to && to.revision > 1)
    yield `to undo the change of revision ${to.revision} itself, use --to ${to.revision - 1}`;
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
    const named = flags.allowPartialName ? undo.steps : withWholeNames(undo.steps, selection);
    const guard = new ControllerGuard(clerk, limits, realClock);
    const steps = guard.check(named, yes ? 'write' : 'preview');
    if (yes) {
      const writer = new UndoWriter(clerk, limits, await unitsOf(flags, terminal), report.add);
      await writer.write(inCreationOrder(steps)).catch((error: unknown) => {
        throw error instanceof ControllersMayRun ? refused(error.message) : error;
      });
    } else await preview(flags.diff ? report.withDifferences(steps) : steps, clerk, limits, report.add);
    for (const warning of guard.warnings) report.warn(warning);
    return undo;
  };
  try {
    const undo = await call(yes ? 'undo' : 'list', flags, terminal, run);
    if (undo.earlierTo !== undefined)
      report.warn(`the changes at exactly that time are kept; to undo them too, use --to ${undo.earlierTo}`);
    const skipped = [...remedies].filter(([outcome]) => yes && report.has(outcome));
    for (const [, remedy] of skipped) report.warn(remedy);
    const command = yes || report.writeCount === 0 ? undefined : commandFor(prefixes, undo, flags);
    if (!yes) for (const text of hintsFor(report, flags)) hint(terminal, flags, text);
    await report.finish({ to: undo.to, seen: undo.seen, isWritten: yes, command });
    return skipped.length > 0 ? exitCodes.refused : exitCodes.done;
  } catch (error) {
    const failure = fileFailure(error, tmpdir());
    throw yes && report.writeCount > 0 ? afterWrites(failure, report.writeCount) : failure;
  } finally {
    await report.close();
  }
}
