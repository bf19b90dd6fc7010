/** A simulated run, as its page shows it. The simulator writes this format, and the browser reads it. */
export interface RunDiagram {
  /** The command line that repeats the run. */
  readonly command: string;
  readonly headline: string;
  readonly summary: string;
  readonly hasFailed: boolean;
  readonly lanes: readonly Lane[];
  /** Of the table with the state of each server. */
  readonly columns: readonly string[];
  readonly steps: readonly Step[];
  readonly faults: readonly FaultSpan[];
  readonly scenes: readonly Scene[];
}

export interface Lane {
  readonly name: string;
  /** One or two characters. */
  readonly sign: string;
  readonly isServer: boolean;
}

/** What a reader can hide. Faults are always shown. */
export type Topic = 'agreement' | 'leaders' | 'clients' | 'reads' | 'recovery' | 'heartbeats' | 'faults';

export type Mark = 'send' | 'receive' | 'promise' | 'vote' | 'decision' | 'local' | 'fault' | 'repair';

/** First and last slot. Empty if the first one is higher. */
export type SlotRange = readonly [number, number];

/** A new entry in the table of states. Without a slot, it holds for all slots. */
export interface Cell {
  readonly column: string;
  readonly text: string;
  readonly slot?: number;
}

export interface Step {
  readonly atMs: number;
  /** Undefined if the step concerns all lanes. */
  readonly lane: number | undefined;
  readonly topic: Topic;
  readonly mark: Mark;
  readonly text: string;
  /** The part of `text` to emphasize. */
  readonly label?: string;
  /** The rule of the protocol behind the step. */
  readonly why: string;
  readonly slots?: readonly SlotRange[];
  readonly cells?: readonly Cell[];
  /** Index of the step that sent the received message. */
  readonly sentIn?: number;
  /** Lanes that the sent message does not reach. */
  readonly lostTo?: readonly number[];
}

/** A fault from the step `first` until the step `end`. Both are equal for a fault without a duration. */
export interface FaultSpan {
  readonly kind: 'down' | 'paused' | 'cut' | 'other';
  readonly lanes: readonly number[];
  readonly text: string;
  readonly first: number;
  /** Undefined if the fault outlasts the run. */
  readonly end: number | undefined;
}

/** An instructive part of the run: the steps of a slot, or all steps from one on. */
export type Scene = {
  readonly title: string;
  /** Shown besides the default ones. */
  readonly topics?: readonly Topic[];
} & ({ readonly slot: number } | { readonly step: number });
