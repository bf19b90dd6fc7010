import { printable } from '../../runtime/printable.js';
import { clientCredentials } from '../credentials.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import type { ClientFlags } from '../client.js';
import { printJson, type Terminal } from '../terminal.js';
import { isOutage, nothingToDo, summarize } from '../../status/summary.js';
import { Surveyor, type Survey } from '../../status/survey.js';
import { lineWidth, wrap } from '../layout.js';
import { groupNotes, type GroupNotes } from '../shards/balance.js';
import { noReplicaReachable } from './fetch.js';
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
  try {
    if (watch) {
      await watchStatus(
        () => fetchCluster().then((status) => frameOf(status, wide), failureFrame),
        json,
        terminal,
      );
      return exitCodes.done;
    }
    const status = await fetchCluster();
    const endpoints = status.replicas
      .flatMap((replica) => (replica.reachable ? replica.endpoint : []))
      .slice(0, 1);
    const notes =
      json || viewService !== undefined ? undefined : await groupNotes({ ...flags, endpoints }, terminal);
    printOnce(status, notes, flags, terminal);
    return isOutage(summarize([...status.replicas, ...status.discovered]))
      ? exitCodes.unreachable
      : exitCodes.done;
  } finally {
    surveyor.close();
  }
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
  const { warnings = [] } = notes ?? {};
  const details =
    summary.detail === nothingToDo && warnings.length > 0 ? warnings : [summary.detail, ...warnings];
  const texts = [sentence, ...details, summary.upgrade, ...restorableLines(all)];
  const fit = (line: string) => (isWide ? [printable(line)] : wrap(printable(line), lineWidth, '  '));
  const table = isWide
    ? statusTable(all).trimEnd().split('\n')
    : [...overviewLines(all), ...mainProblems(all).flatMap(fit)];
  return {
    json: { ...status, summary },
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
      all.map((one) => one.reachable && [one.serving, one.leader?.id, one.view?.viewNumber]),
    ]),
  };
}

function failureFrame(error: unknown): Frame {
  if (!(error instanceof CommandFailure)) throw error;
  return { json: { error: error.details }, lines: wrap(printable(error.message)), situation: error.message };
}
