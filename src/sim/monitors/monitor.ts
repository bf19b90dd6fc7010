import type { Incarnation, ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { Voters } from './voters.js';

/**
 * Checks every message of a replica against the votes it sent before, and every decided value against the votes cast
 * for it.
 */
export interface VotingMonitor {
  /** Replica `me` applied this value in this slot. */
  onApplied(me: ReplicaId, slot: Slot, value: Uint8Array): void;
  /** Replica `me` logged a debug event. */
  onEvent(me: ReplicaId, event: string, details: Readonly<Record<string, unknown>>): void;
}

export interface MonitorOptions {
  readonly voters: Pick<Voters, 'decides' | 'decidesUnder' | 'endOf'>;
  readonly reportViolation: (check: string, message: string) => void;
}

/** Checks that each replica id votes under a single incarnation (R1). */
export class IncarnationMonitor {
  readonly #options: MonitorOptions;
  readonly #incarnations = new Map<ReplicaId, Incarnation>();

  constructor(options: MonitorOptions) {
    this.#options = options;
  }

  /** Replica `me` sent a promise or a vote. */
  onVote(me: ReplicaId, incarnation: Incarnation): void {
    const first = this.#incarnations.get(me) ?? incarnation;
    this.#incarnations.set(me, first);
    if (first === incarnation) return;
    this.#options.reportViolation(
      'a replica that lost its directory never votes',
      `replica ${me} voted as incarnation ${first} and is now voting as ${incarnation}`,
    );
  }
}
