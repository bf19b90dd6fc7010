import { printable } from '../../runtime/printable.js';
import { clientCredentials } from '../credentials.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import type { ClientFlags } from '../client.js';
import { printJson, type Terminal } from '../terminal.js';
import { answersOf } from '../../status/members.js';
import { isOutage, summarize, withOtherGroups, type Summary } from '../../status/summary.js';
import { Surveyor, type Survey } from '../../status/survey.js';
import { lineWidth, wrap } from '../layout.js';
import { noReplicaReachable } from './fetch.js';
import { groupNotes, type GroupNotes } from './group-notes.js';
import { overviewLines } from './overview.js';
import { restorableLines } from './restorable.js';
import { mainProblems, statusTable } from './table.js';
import { fetchViewStatus, viewLine, viewProblems, type ViewReport } from './view-client.js';
import { watchStatus, type Frame } from './watch.js';

export interface StatusFlags extends ClientFlags {
  readonly wide?: boolean;
  readonly watch?: boolean;
}

interface ClusterStatus extends Survey {
  readonly view?: ViewReport;
}

/** Keeps the picture current while a replica hangs. */
const watchTimeoutMs = 2000;

/**
 * Prints the status of all members, or with `--view-service` the view and the status of its servers.
 * Without `--watch`, the exit code shows whether the cluster is available.
 * @throws CommandFailure if no endpoint answers, or the view service does not; never for these with `--watch`
 */
export async function statusCommand(flags: StatusFlags, terminal: Terminal): Promise<ExitCode> {
  const { viewService, watch = false, wide = false, json = false } = flags;
  const credentials = await clientCredentials(flags);
  const surveyor = new Surveyor(credentials);
  const timeoutMs = watch ? Math.min(flags.timeout, watchTimeoutMs) : flags.timeout;
  const options = { timeoutMs, signal: terminal.interrupted };
  const fetchCluster = async (): Promise<ClusterStatus> => {
    if (viewService === undefined) return surveyor.survey(flags.endpoints, options);
    const { report, servers } = await fetchViewStatus(viewService, credentials, options);
    return { view: report, ...(await surveyor.survey(servers, options)) };
  };
  const fetchNotes = async ({ replicas, discovered }: ClusterStatus): Promise<GroupNotes | undefined> => {
    const answers = answersOf([...replicas, ...discovered]);
    const asked = answers.find(({ serving }) => serving) ?? answers[0];
    if (viewService !== undefined || asked === undefined) return undefined;
    return groupNotes(asked, { ...flags, timeout: timeoutMs }, terminal);
  };
  try {
    if (watch) {
      const nextFrame = async (): Promise<Frame> => {
        const status = await fetchCluster();
        return frameOf(status, wide, await fetchNotes(status));
      };
      await watchStatus(() => nextFrame().catch(failureFrame), json, terminal);
      return exitCodes.done;
    }
    const status = await fetchCluster();
    const notes = await fetchNotes(status);
    printOnce(status, notes, flags, terminal);
    return isOutage(summaryOf(status, notes)) ? exitCodes.unreachable : exitCodes.done;
  } finally {
    surveyor.close();
  }
}

function summaryOf({ replicas, discovered }: ClusterStatus, notes: GroupNotes | undefined): Summary {
  const own = summarize([...replicas, ...discovered]);
  return notes === undefined ? own : withOtherGroups(own, notes.silentGroups);
}

function printOnce(
  status: ClusterStatus,
  notes: GroupNotes | undefined,
  { json, wide = false }: StatusFlags,
  terminal: Terminal,
): void {
  if (terminal.interrupted.aborted) throw new CommandFailure({ kind: 'interrupted', message: 'interrupted' });
  const unreachable = status.replicas.filter((replica) => !replica.reachable);
  if (status.view === undefined && unreachable.length === status.replicas.length)
    throw noReplicaReachable(unreachable);
  const frame = frameOf(status, wide, notes);
  if (json) printJson(terminal, frame.json);
  else terminal.out(`${frame.lines.join('\n')}\n`);
}

function frameOf(status: ClusterStatus, isWide: boolean, notes?: GroupNotes): Frame {
  const { view, replicas, discovered } = status;
  const all = [...replicas, ...discovered];
  const summary = summarize(all);
  const sentence = `${summary.headline} ${summary.tolerance}`;
  const { sentences = [] } = notes ?? {};
  const texts = [sentence, summary.detail, ...sentences, summary.upgrade, ...restorableLines(all)];
  const fit = (line: string) => (isWide ? [printable(line)] : wrap(printable(line), lineWidth, '  '));
  const table = isWide
    ? statusTable(all).trimEnd().split('\n')
    : [...overviewLines(all), ...mainProblems(all).flatMap(fit)];
  return {
    json: { ...status, summary: summaryOf(status, notes) },
    lines: [
      ...(notes === undefined ? [] : [notes.heading, '']),
      ...(all.length === 0
        ? []
        : [...texts.filter((text) => text !== ''), ''].flatMap((text) => wrap(printable(text)))),
      ...(view === undefined ? [] : fit(viewLine(view))),
      ...(all.length === 0 ? [] : table),
      ...(view === undefined ? [] : viewProblems(view).flatMap(fit)),
    ],
    situation: JSON.stringify([
      summary.state,
      summary.upgrade,
      sentence,
      sentences,
      all.map((one) => one.reachable && [one.serving, one.leader?.id, one.view?.viewNumber]),
    ]),
  };
}

function failureFrame(error: unknown): Frame {
  if (!(error instanceof CommandFailure)) throw error;
  return { json: { error: error.details }, lines: wrap(printable(error.message)), situation: error.message };
}
