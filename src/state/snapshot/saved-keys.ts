import type { Version } from '../mvcc/version.js';
import type { StateView } from './writer.js';

/** The keys of several groups at one revision. No process holds them all, so a backup reads them twice: to measure, and to write. */
export interface SavedKeys {
  /** In the order of the keys. Without values, the versions still have their `valueBytes`. */
  pages(hasValues: boolean): AsyncIterable<readonly Version[]>;
  /** The state without keys. It has the lease of each key that `pages` has returned. */
  rest(): StateView;
}
