import type { Mutant } from './mutant.js';

/** Sent to the process that runs a mutant. */
export interface Task {
  readonly mutant: Mutant;
  readonly firstSeed: number;
  /** Maximum number of seeds. The process ends after the first failure. */
  readonly seedLimit: number;
  /** Of a test file, only the cases whose full titles begin with this text run. */
  readonly onlyCase?: string;
  /** The cases whose full titles begin with one of these texts do not run. */
  readonly skippedCases?: readonly string[];
}

export interface Failure {
  readonly check: string;
  readonly message: string;
  /** Whether only real time has run out. A limit in virtual time is a check like any other. */
  readonly isTimeout: boolean;
}

/** Messages from that process. */
export type Report =
  | { readonly kind: 'seed begun' }
  /** A case of a test file, or the hooks of a suite. */
  | { readonly kind: 'case begun'; readonly title: string }
  | { readonly kind: 'failed'; readonly failure: Failure }
  /** The mutant could not be run. */
  | { readonly kind: 'broken'; readonly message: string }
  /** @property unexecuted mutated code that was never executed, with its file */
  | { readonly kind: 'ended'; readonly unexecuted: readonly string[] };
