/** Finds the revisions of an undo, and reads its keys from the cluster or from the archive. */

import type { Clerk } from '../../client/clerk.js';
import type { CallLimits } from '../../client/calls/retry-loop.js';
import type { Moment, Target } from '../../backup/archive/archive.js';
import type { ClientFlags } from '../client.js';
import { shellWord } from '../format.js';
import { refused } from '../shards/calls.js';
import type { Terminal } from '../terminal.js';
import { savedStates, type KeyState, type States } from '../../backup/key-states.js';
import { isTerminating, namespaceKey } from '../../backup/undo/kubernetes.js';
import { checkArchiveClock } from './archive-clock.js';
import { chooseSource, isLive, liveHistory, type Source } from './live-history.js';
import { momentText } from './moment.js';
import { presentRevision } from './present.js';
import type { UndoStep } from '../../backup/undo/plan.js';
import { UndoReader } from '../../backup/undo/read.js';
import type { Selection } from '../../backup/undo/selection.js';
import { formatTime } from './time.js';
import { checkArchivedTime, revisionAt, revisionBefore } from './trail.js';

export interface PastFlags extends ClientFlags {
  readonly to: Target;
  readonly archive?: string;
  readonly history?: string;
}

export interface SourceFlags extends PastFlags {
  readonly seen?: number;
  readonly deleteNew?: boolean;
}

interface Context {
  readonly clerk: Clerk;
  readonly limits: CallLimits;
  readonly flags: SourceFlags;
  readonly terminal: Terminal;
}

export interface Undo {
  readonly to: number;
  readonly seen: number;
  /** That of the revision `to`, if it is read from the archive. */
  readonly history: string | undefined;
  /** If `--to` is exactly the time of a change, a value for it that undoes that change too. */
  readonly earlierTo: string | undefined;
  /** In the order of their keys. */
  readonly steps: AsyncIterable<UndoStep>;
}

/** Kubernetes would finish a deletion that had begun. @throws CommandFailure unless the namespaces were in use at the revision */
async function* withActiveNamespaces(
  states: States,
  names: readonly string[],
  revision: number,
): AsyncGenerator<KeyState> {
  const refusal = (name: string, problem: string): Error =>
    refused(
      `the namespace ${name} ${problem} at revision ${revision}; \`synod history ${namespaceKey(name)}\` lists its changes`,
    );
  const missing = new Map(names.map((name) => [namespaceKey(name), name]));
  for await (const state of states) {
    const name = missing.get(state.key);
    if (name !== undefined && isTerminating(state.value)) throw refusal(name, 'was already being deleted');
    missing.delete(state.key);
    yield state;
  }
  const [name] = missing.values();
  if (name !== undefined) throw refusal(name, 'did not exist');
}

/** Without an archive, the trail turns a time into a revision. @throws CommandFailure */
async function targetOf({ flags, terminal }: Context): Promise<Target> {
  const { to, archive, history } = flags;
  if ('revision' in to || archive !== undefined || history !== undefined) return to;
  const revision = await revisionAt(to.timeMs, flags, terminal);
  if (!flags.json) terminal.note(`that time is revision ${revision}`);
  return { revision };
}

/** A time that was copied from `synod history` is usually that of the change to undo. @throws CommandFailure */
async function earlierTarget(
  revision: number,
  moment: Moment | undefined,
  { flags, terminal }: Context,
): Promise<string | undefined> {
  if ('revision' in flags.to) return undefined;
  const { timeMs } = flags.to;
  if (moment !== undefined) return moment.timeMs === timeMs ? shellWord(formatTime(timeMs - 1)) : undefined;
  const before = await revisionBefore(timeMs, flags, terminal);
  return before !== undefined && before < revision ? `${before}` : undefined;
}

interface Past {
  readonly source: Source;
  /** The revision of the cluster. */
  readonly present: number;
  /** The selected keys at the moment, in their order. */
  readonly states: States;
}

/** Finds the moment of `flags.to`. @throws CommandFailure, ClerkError */
export async function readPast(selection: Selection, context: Context): Promise<Past> {
  const { clerk, limits, flags, terminal } = context;
  const { archive, history } = flags;
  const to = await targetOf(context);
  const reader = new UndoReader(selection, clerk, limits);
  const { isKept } = reader;
  let present = await presentRevision(selection.ranges, flags, terminal);
  // With shards, the target can be a revision of another group, which is ahead of those with the keys.
  if ('revision' in to && to.revision > present && (await isKept(to.revision))) present = to.revision;
  const { seen = present } = flags;
  if (seen < present && !(await isKept(seen)))
    throw refused(
      `revision ${seen} is compacted, so the changes since the preview are unknown; run the command without --seen and --yes`,
    );
  const live = await liveHistory(flags, terminal);
  const source = await chooseSource({ to, archive, history, live, present, isKept }, terminal);
  const { revision, moment } = source;
  if ('timeMs' in to && moment !== undefined && archive !== undefined) {
    if (isLive(moment.history, live)) await checkArchivedTime(to.timeMs, revision, flags, terminal);
    await checkArchiveClock(archive, moment, terminal.interrupted);
    if (!flags.json) terminal.note(`that time is ${momentText(moment)}`);
  }
  const selected = (change: KeyState): KeyState | undefined =>
    selection.includes(change.key) ? change : undefined;
  const states = source.readsLive
    ? reader.listAt(revision)
    : savedStates(source.moment.file, selected, terminal.interrupted);
  return { source, present, states };
}

/** @throws CommandFailure, ClerkError */
export async function readUndo(selection: Selection, context: Context): Promise<Undo> {
  const { clerk, limits, flags } = context;
  const { source, present, states } = await readPast(selection, context);
  const { revision, moment } = source;
  const { seen = present } = flags;
  const target = withActiveNamespaces(states, selection.namespaces, revision);
  const deletesNew = flags.deleteNew === true;
  return {
    to: revision,
    seen,
    history: source.readsLive ? undefined : source.moment.history.id,
    earlierTo: await earlierTarget(revision, moment, context),
    steps: new UndoReader(selection, clerk, limits).stepsTo(target, { present, seen, deletesNew }),
  };
}
