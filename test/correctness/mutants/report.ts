import type { Mutant } from './mutant.js';

/** Sent to the process that runs a mutant. */
export interface Task {
  readonly mutant: Mutant;
  readonly firstSeed: number;
  /** Maximum number of seeds. The process ends after the first failure. */
  readonly seedLimit: number;
}

/** Messages from that process. */
export type Report =
  | { readonly kind: 'begun'; readonly seed: number }
  /** A failed verdict of the simulator. */
  | { readonly kind: 'failed'; readonly seed: number; readonly check: string; readonly message: string }
  /** The process failed outside the simulation. */
  | { readonly kind: 'crashed'; readonly message: string }
  /** The mutant could not be run. */
  | { readonly kind: 'broken'; readonly message: string }
  /** @property unreached mutated code that was never executed, with its file */
  | { readonly kind: 'ended'; readonly unexecuted: readonly string[] };
