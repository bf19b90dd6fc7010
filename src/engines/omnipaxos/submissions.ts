/**
 * Brings the batches of every replica into the log of the leader. A replica keeps each of its batches until it has applied it, and
 * submits it again, with the same identity (R9), to each later leader, or if no response arrives. A batch may therefore be decided
 * more than once, but is executed once (R8). A replica that does not lead ignores what it receives, so a batch travels at most one hop.
 *
 * The leader gathers the batches of all origins, its own included, and appends them in one round. It may drop gathered batches at
 * any time, because their origins submit them again.
 */
import { compareBallots, type Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { sameBytes } from '../../runtime/bytes.js';
import type { Clock } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import { BatchPace } from './batch-pace.js';
import type { ClientMessage } from './messages.js';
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
  /** The timeout advances only when the leader has responded to this heartbeat round. */
  awaitedRound: number;
}

/** A batch that waits at this leader for the next round. */
interface Gathered {
  readonly origin: ReplicaId;
  readonly number: number;
  readonly value: Uint8Array;
}

/** A batch that this leader has appended for a follower. */
interface Appended {
  readonly slot: Slot;
  readonly origin: ReplicaId;
}

export class Submissions {
  readonly #peer: OmnipaxosPeer;
  readonly #clock: Clock;
  readonly #pace = new BatchPace();
  readonly #trace: Trace | undefined;
  readonly #onGathered: () => void;
  /** By batch number. */
  readonly #submissions = new Map<number, Submission>();
  #gathered: Gathered[] = [];
  /** In the order of their slots. */
  #appended: Appended[] = [];

  /** @param onGathered called when a batch waits for `startRound` */
  constructor(peer: OmnipaxosPeer, clock: Clock, trace: Trace | undefined, onGathered: () => void) {
    this.#onGathered = onGathered;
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

  get hasGathered(): boolean {
    return this.#gathered.length > 0;
  }

  /** Whether these are the bytes of a batch that this replica has in flight. */
  includes(bytes: Uint8Array): boolean {
    for (const { value } of this.#submissions.values())
      if (value.length === bytes.length && sameBytes(value, bytes)) return true;
    return false;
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
      awaitedRound: 0,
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

  /** Appends the gathered batches to the log of this leader, and confirms that to their origins. */
  startRound(): void {
    const peer = this.#peer;
    const { leadership, acceptedEnd } = peer;
    const batches = this.#gathered;
    this.#gathered = [];
    if (leadership.kind !== 'leading' || !peer.hasSpace) return;
    const { ballot } = leadership;
    const count = peer.startRound(
      batches.map(({ value }) => value),
      batches.map(({ origin }) => origin),
    );
    let slot = acceptedEnd;
    for (const { origin, number } of batches.slice(0, count)) {
      if (origin === ballot.replica) this.#onAppended(number, ballot);
      else {
        this.#appended.push({ slot, origin });
        peer.send(origin, { kind: 'submitted', ballot, number });
      }
      slot += 1;
    }
  }

  /** Sends the decision or the vote of this leader at once to the followers that wait for their batches. */
  informOrigins(): void {
    const peer = this.#peer;
    const appended = this.#appended;
    while (appended[0] !== undefined && peer.letDecide(appended[0].origin, appended[0].slot + 1))
      appended.shift();
  }

  /** Submits the batches that the current leader does not have. */
  #submitAll(): void {
    this.#gathered = [];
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
    submission.awaitedRound = core.election.round + 1;
    if (ballot.replica === registry.me) this.#gather(registry.me, number, value);
    else {
      this.#trace?.('submitted', { number, leader: ballot.replica });
      this.#peer.send(ballot.replica, { kind: 'submit', number, value });
    }
  }

  /** Heartbeats follow a batch on its stream. While they are late, so is the batch, and a copy would only add to the delay. */
  #repeatOverdue(): void {
    const { core, registry } = this.#peer;
    const leader = core.submissionBallot?.replica ?? registry.me;
    for (const [number, submission] of this.#submissions) {
      if (leader !== registry.me && !core.hasAnswered(leader, submission.awaitedRound)) continue;
      submission.awaitedRound = core.election.round;
      submission.timeout.remainingTicks -= 1;
      if (submission.timeout.remainingTicks > 0) continue;
      submission.timeout = backedOff(submission.timeout);
      this.#submit(number, submission);
    }
  }

  #receive(from: ReplicaId, message: ClientMessage): void {
    if (message.kind === 'submit') this.#gather(from, message.number, message.value);
    else if (message.kind === 'submitted') this.#onAppended(message.number, message.ballot);
  }

  #gather(origin: ReplicaId, number: number, value: Uint8Array): void {
    if (this.#peer.leadership.kind !== 'leading') return;
    this.#gathered.push({ origin, number, value });
    this.#onGathered();
  }

  #onAppended(number: number, ballot: Ballot): void {
    const submission = this.#submissions.get(number);
    if (submission !== undefined) submission.appendedUnder = ballot;
  }
}
