/**
 * Turns applied slots into the lines of their changes. The lines depend only on the log, so all members write the same ones, and a replay
 * repeats them exactly. Slots that cannot be recorded belong to no stretch, from which the writer learns of a gap.
 */

import { decodeAuthors, type Authors, type Caller } from '../replicated-log/authors-wire.js';
import type { BatchSource } from '../replicated-log/batch.js';
import type { Slot } from '../replicated-log/ids.js';
import { initialCounters } from '../state/mvcc/store.js';
import type { Version } from '../state/mvcc/version.js';
import type { Result } from '../state/operation.js';
import type { SlotObserver } from '../state/slot-observer.js';
import type { State } from '../state/state.js';
import type { Entry } from '../state/writes/entry.js';
import { ChangedKeys } from './changed-keys.js';
import { callerFields, fieldsText, timeText, type GapReason } from './lines.js';
import { alarmText, hasEffect, operationText, settingsOf, type Settings } from './operations.js';
import { appliedLine } from './stamps.js';

/** The state after a slot. */
export interface Point {
  readonly slot: Slot;
  readonly revision: number;
}

export const beforeFirstSlot: Point = { slot: -1, revision: initialCounters.revision };

/** Consecutive slots, of which only the last can have records. */
export interface Stretch {
  readonly after: Point;
  readonly through: Point;
  readonly lines: readonly string[];
  /** A line that only this member has, and that precedes the others. It is usually empty. */
  readonly preface: string;
  /** Why earlier slots are missing, if they are. */
  readonly reason: GapReason;
}

const revisionOf = ({ store }: Readonly<State>): number => store.versions.revision;

function lastingGapOf({ version, administration }: Readonly<State>): GapReason | undefined {
  if (administration.isImporting) return 'migration';
  return version.namesAuthors ? undefined : 'state-version';
}

/** A slot that is being applied. */
interface OpenSlot {
  readonly state: Readonly<State>;
  readonly authors: Authors;
  /** The fields of each line before its revision, and the one after it. */
  readonly start: string;
  readonly member: string;
  readonly callerTexts: Map<Caller | undefined, string>;
  readonly lines: string[];
  /** Of the present command, which can write several revisions. */
  changes: ChangedKeys[];
  position: number;
  before: Settings;
}

export class Recorder implements SlotObserver {
  #applied = beforeFirstSlot;
  /** The slots since this point have had no records. */
  #after = beforeFirstSlot;
  #reason: GapReason = 'crash';
  #state: Readonly<State> | undefined;
  #open: OpenSlot | undefined;
  /** Why the present slot is not recorded. */
  #obstacle: GapReason | undefined;
  #hasBegun = false;

  /** @param take returns false if it has no room */
  constructor(
    private readonly take: (stretch: Stretch) => boolean,
    private readonly unixTimeMs: () => number,
  ) {}

  /** Must be called when the state is loaded from the disk, before the replay. */
  begin(): void {
    this.#hasBegun = true;
    this.passQuietSlots(true);
  }

  /** Reports the slots since the last record. A lasting gap is reported only once it has ended, unless `isForced`. */
  passQuietSlots(isForced = false): void {
    if (isForced || this.#state === undefined || lastingGapOf(this.#state) === undefined) this.#pass([]);
  }

  onSlotStart(state: Readonly<State>, source: BatchSource | undefined, commandCount: number): void {
    this.#state = state;
    const authors = source?.authors && decodeAuthors(source.authors, commandCount);
    this.#obstacle = authors === undefined && commandCount > 0 ? 'state-version' : undefined;
    this.#open = authors && {
      state,
      authors,
      start: `{"time":"${timeText(authors.timeMs)}","type":"change","slot":${this.#applied.slot + 1},"revision":`,
      member: `,"member":${source.origin}`,
      callerTexts: new Map(),
      lines: [],
      changes: [],
      position: 0,
      before: settingsOf(state),
    };
  }

  onChange(change: Version): void {
    // The group that has made a change records it, and not one to which its key moves.
    if (this.#open === undefined || change.origin !== undefined) return;
    const { changes } = this.#open;
    if (changes.at(-1)?.revision !== change.modRevision) changes.push(new ChangedKeys(change));
    changes.at(-1)?.add(change);
  }

  onCommand(entry: Entry, result: Result, hasRun: boolean): void {
    const open = this.#open;
    if (open === undefined) return;
    const { state, lines, changes, before } = open;
    const after = settingsOf(state);
    const author = authorText(open, open.authors.callers[open.position]);
    const revision = revisionOf(state);
    open.position += 1;
    open.changes = [];
    open.before = after;
    if (entry.kind === 'other' && entry.command.kind === 'import' && after.administration.isImporting)
      this.#obstacle = 'migration';
    for (const keys of changes)
      keys.addLines(lines, `${open.start}${keys.revision}${author}${operationText(entry, after)}`);
    if (changes.length === 0 && hasRun && hasEffect(entry, result, before, after))
      lines.push(`${open.start}${revision}${author}${operationText(entry, after)}}\n`);
    const alarm = alarmText(before, after);
    if (alarm !== undefined) lines.push(`${open.start}${revision}${author}${alarm}}\n`);
  }

  onSlotEnd(slot: Slot): void {
    const open = this.#open;
    this.#open = undefined;
    this.#applied = { slot, revision: this.#state ? revisionOf(this.#state) : 0 };
    if (this.#obstacle !== undefined) this.#skip(this.#obstacle);
    else if (open !== undefined && open.lines.length > 0) {
      const preface = appliedLine(slot, open.authors.timeMs, this.unixTimeMs());
      if (!this.#pass(open.lines, preface)) this.#skip('overflow');
    }
  }

  onInstall(state: Readonly<State>, through: Slot | undefined): void {
    this.#state = state;
    this.#open = undefined;
    this.#applied = { slot: through ?? beforeFirstSlot.slot, revision: revisionOf(state) };
    this.#skip(lastingGapOf(state) ?? (this.#hasBegun ? 'snapshot' : 'crash'));
  }

  #pass(lines: readonly string[], preface = ''): boolean {
    const isTaken = this.take({
      after: this.#after,
      through: this.#applied,
      lines,
      preface,
      reason: this.#reason,
    });
    if (isTaken) this.#after = this.#applied;
    if (isTaken && this.#reason === 'migration') this.#reason = 'crash';
    return isTaken;
  }

  #skip(reason: GapReason): void {
    this.#after = this.#applied;
    // A migration also replaces the earlier revisions, so no other reason may hide it.
    if (this.#reason !== 'migration') this.#reason = reason;
  }
}

function authorText({ callerTexts, member }: OpenSlot, caller: Caller | undefined): string {
  const known = callerTexts.get(caller);
  if (known !== undefined) return known;
  const text = member + fieldsText(callerFields(caller));
  callerTexts.set(caller, text);
  return text;
}
