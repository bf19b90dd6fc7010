import type { BatchSource } from '../replicated-log/batch.js';
import type { Slot } from '../replicated-log/ids.js';
import type { Version } from './mvcc/version.js';
import type { Result } from './operation.js';
import type { State } from './state.js';
import type { Entry } from './writes/entry.js';

/** Sees what each command does, for the trail. It must neither throw nor change the state. */
export interface SlotObserver {
  /** A snapshot can replace the state before the slot ends. */
  onSlotStart(state: Readonly<State>, source: BatchSource | undefined, commandCount: number): void;
  /** Belongs to the command of the next `onCommand`. */
  onChange(change: Version): void;
  /** @param hasRun false for a copy of a write, and for one that was rejected before it could run */
  onCommand(entry: Entry, result: Result, hasRun: boolean): void;
  onSlotEnd(slot: Slot): void;
  onInstall(state: Readonly<State>, through: Slot | undefined): void;
}
