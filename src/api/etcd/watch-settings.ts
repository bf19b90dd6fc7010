import { ampleMemory } from '../../runtime/memory-plan.js';

export interface WatchSettings {
  /** A watch that asked for progress receives it this often while it has no events. */
  readonly progressIntervalMs: number;
  /** A stream whose client has not taken this much receives no more events for the present. */
  readonly unsentLimitBytes: number;
  /** A revision whose events for a watch exceed this is not held in memory, but read again as it is sent. */
  readonly largeRevisionBytes: number;
  /** Such a revision is read in pages of this size. */
  readonly pageBytes: number;
  /** Changes that have left the history stay available to watches that are behind, up to this many bytes of puts. */
  readonly retainedLimitBytes: number;
  /** They stay for at most this long. */
  readonly retainedMs: number;
  /** Of a store in the heap, no more bytes of puts stay even for watches that keep up. */
  readonly inHeapLimitBytes: number;
}

/** An idle watch resumes from the last revision that it received, so progress must come more often than compactions. */
export const defaultWatchSettings: WatchSettings = {
  progressIntervalMs: 5000,
  unsentLimitBytes: 1024 * 1024,
  largeRevisionBytes: 1024 * 1024,
  pageBytes: 128 * 1024,
  retainedLimitBytes: 32 * 1024 * 1024,
  retainedMs: 30_000,
  inHeapLimitBytes: ampleMemory.bytesFor('watchedChanges'),
};
