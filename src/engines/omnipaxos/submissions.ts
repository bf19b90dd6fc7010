import { compareBallots, type Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { Clock } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import { BatchPace } from './batch-pace.js';
import type { ClientMessage, Submit } from './messages.js';
import type { OmnipaxosPeer } from './peer.js';
import { backedOff, initialAckTimeout, type AckTimeout } from './phase.js';

/** A batch of this replica that it has not applied yet. */
interface Submission {
  readonly value: Uint8Array;
  readonly addedMs: number;
  /** The ballot of the last leader that has appended the batch to its log. */
  appendedUnder: Ballot | undefined;
  /** Time for the answer of the leader. */
  timeout: AckTimeout;
}

/** A batch that this leader has appended for a follower. */
interface Appended {
  readonly slot: Slot;
  readonly origin: ReplicaId;
}

/**
 * Brings the batches of every replica into the log of the leader. A replica keeps each of its batches until it has applied
 * it, and submits it again, with the same identity (R9), to each later leader, or if no answer arrives. A batch may
 * therefore be decided more than once; the sessions in it execute it once (R8). Only the leader appends: a replica that
 * does not lead ignores what it receives, so a batch travels at most one hop.
 */
export class Submissions {
  readonly #peer: OmnipaxosPeer;
  readonly #clock: Clock;
  readonly #pace = new BatchPace();
  readonly #trace: Trace;
  /** By batch number. */
  readonly #submissions = new Map<number, Submission>();
  /** In the order of their slots. */
  #appended: Appended[] = [];

  constructor(peer: OmnipaxosPeer, clock: Clock, trace: Trace) {
    this.#peer = peer;
    this.#clock = clock;
    this.#trace = trace;
    peer.onCoreEvent((event) => {
      if (event.kind === 'client-message') this.#receive(event.peer, event.message);
      else if (event.kind === 'synchronized') this.#submitAll();
    });
    peer.onTick(() => this.#repeatOverdue());
  }

  /** Number of batches that this replica has not applied yet. */
  get count(): number {
    return this.#submissions.size;
  }

  /** Total size of those batches. */
  get bytes(): number {
    let bytes = 0;
    for (const { value } of this.#submissions.values()) bytes += value.length;
    return bytes;
  }

  /** How long the next batch waits for those in flight. */
  get gatherMs(): number {
    return this.#pace.gatherMs;
  }

  /** The time since each batch was added, by its number. */
  agesMs(): Map<number, number> {
    const nowMs = this.#clock.now();
    return new Map([...this.#submissions].map(([number, { addedMs }]) => [number, nowMs - addedMs]));
  }

  /** Submits a batch to the current leader, or to the next one if there is none. */
  add(number: number, value: Uint8Array): void {
    const submission = {
      value,
      addedMs: this.#clock.now(),
      appendedUnder: undefined,
      timeout: initialAckTimeout(),
    };
    this.#submissions.set(number, submission);
    this.#submit(number, submission);
  }

  /** Drops the batches that are no longer in flight. */
  retain(isInFlight: (number: number) => boolean): void {
    for (const [number, { addedMs }] of this.#submissions) {
      if (isInFlight(number)) continue;
      this.#submissions.delete(number);
      this.#pace.observe(this.#clock.now() - addedMs);
    }
  }

  /** Sends the decided index at once to the followers that wait for their batches. */
  reportDecided(): void {
    const { decidedEnd } = this.#peer;
    const count = this.#appended.findIndex(({ slot }) => slot >= decidedEnd);
    const decided = this.#appended.splice(0, count < 0 ? this.#appended.length : count);
    if (decided.length > 0) this.#peer.sendDecided(new Set(decided.map(({ origin }) => origin)));
  }

  /** Submits the batches that the current leader does not have. */
  #submitAll(): void {
    this.#appended = [];
    this.#pace.reset();
    for (const [number, submission] of this.#submissions) {
      submission.timeout = initialAckTimeout();
      this.#submit(number, submission);
    }
  }

  #submit(number: number, submission: Submission): void {
    const { core, registry } = this.#peer;
    const ballot = core.submissionBallot;
    if (ballot === undefined || compareBallots(ballot, submission.appendedUnder) === 0) return;
    const { value } = submission;
    if (ballot.replica === registry.me) {
      if (this.#peer.hasSpace && this.#peer.proposal(value).kind === 'proposed')
        submission.appendedUnder = ballot;
    } else {
      this.#trace('submitted', { number, leader: ballot.replica });
      this.#peer.send(ballot.replica, { kind: 'submit', number, value });
    }
  }

  #repeatOverdue(): void {
    for (const [number, submission] of this.#submissions) {
      submission.timeout.remainingTicks -= 1;
      if (submission.timeout.remainingTicks > 0) continue;
      submission.timeout = backedOff(submission.timeout);
      this.#submit(number, submission);
    }
  }

  #receive(from: ReplicaId, message: ClientMessage): void {
    if (message.kind === 'submit') this.#append(from, message);
    else if (message.kind === 'submitted') {
      const submission = this.#submissions.get(message.number);
      if (submission !== undefined) submission.appendedUnder = message.ballot;
    }
  }

  #append(from: ReplicaId, { number, value }: Submit): void {
    if (!this.#peer.hasSpace) return;
    const outcome = this.#peer.proposal(value);
    if (outcome.kind !== 'proposed') return;
    this.#appended.push({ slot: outcome.slot, origin: from });
    this.#peer.send(from, { kind: 'submitted', ballot: outcome.ballot, number });
  }
}
