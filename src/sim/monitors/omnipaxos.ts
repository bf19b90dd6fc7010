import type {
  AcceptDecide,
  Accepted,
  AcceptSync,
  Message,
  Promised,
} from '../../engines/omnipaxos/messages.js';
import { compareBallots, formatBallot, type Ballot } from '../../replicated-log/ballot.js';
import type { Header } from '../../replicated-log/header.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { sameBytes } from '../../runtime/bytes.js';
import { DecisionMonitor } from './decisions.js';
import { IncarnationMonitor, type MonitorOptions, type VotingMonitor } from './monitor.js';

/** Highest promise and log position that a replica has sent. */
interface SentState extends SentLog {
  readonly promised: Ballot | undefined;
}

/** Position of an accepted log: the ballot it was accepted under and its end. */
interface SentLog {
  readonly accepted: Ballot | undefined;
  readonly acceptedEnd: Slot;
}

const nothingSent: SentState = { promised: undefined, accepted: undefined, acceptedEnd: 0 };

/** Orders logs as a leader does when it chooses one to adopt. */
const compareLogs = (one: SentLog, other: SentLog): number =>
  compareBallots(one.accepted, other.accepted) || one.acceptedEnd - other.acceptedEnd;

const higherOf = (one: SentState, other: SentState): SentState => {
  const { accepted, acceptedEnd } = compareLogs(one, other) >= 0 ? one : other;
  const promised = compareBallots(one.promised, other.promised) >= 0 ? one.promised : other.promised;
  return { promised, accepted, acceptedEnd };
};

/**
 * Checks all messages of OmniPaxos replicas: promises and accepted logs never regress, even over restarts (R1, R2); a
 * slot has one value per ballot; and a leader announces slots as decided only if a majority has accepted them under
 * its ballot.
 */
export class OmnipaxosMonitor implements VotingMonitor {
  readonly #options: MonitorOptions;
  readonly #incarnations: IncarnationMonitor;
  readonly #decisions: DecisionMonitor;
  readonly #sentStates = new Map<ReplicaId, SentState>();
  /** By sender and receiver. */
  readonly #sentStatesByPair = new Map<string, SentState>();
  /** Values that leaders have sent, by ballot and slot. */
  readonly #sentValues = new Map<string, Uint8Array>();
  /** Accepted log end of each replica, by ballot. */
  readonly #acceptedEnds = new Map<string, Map<ReplicaId, Slot>>();
  /** Process that first used each ballot. */
  readonly #claims = new Map<string, string>();
  /** Decided end when a ballot began, as reported by its leader or by the promises. */
  readonly #decidedBefore = new Map<string, Slot>();
  /** End of the snapshots that each replica has installed. */
  readonly #installedEnd = new Map<ReplicaId, Slot>();
  /** The same for the leader of each ballot, when it first sent entries. */
  readonly #installedEndByBallot = new Map<string, Slot>();

  constructor(options: MonitorOptions) {
    this.#options = options;
    this.#incarnations = new IncarnationMonitor(options);
    this.#decisions = new DecisionMonitor(options);
  }

  /**
   * @param header header of the frame that contains the message
   * @param process name of the sending process
   */
  onMessage({ from, to, incarnation }: Header, process: string, message: Message): void {
    switch (message.kind) {
      case 'prepare':
        this.#onPrepare(process, message.ballot);
        this.#decisions.onPrepareOrPromise(from, message.decidedEnd);
        this.#initialDecidedEnd(message.ballot, message.decidedEnd);
        return;
      case 'promise':
        this.#incarnations.onVote(from, incarnation);
        this.#onPromise(from, to, message);
        this.#decisions.onPrepareOrPromise(from, message.decidedEnd);
        // A crash can come between the sync of a vote and its Accepted.
        if (message.accepted) this.#decisions.onDurableVote(from, message.accepted, message.acceptedEnd);
        return;
      case 'accepted':
        this.#incarnations.onVote(from, incarnation);
        this.#onAccepted(from, to, message);
        return;
      case 'accept-sync':
      case 'accept-decide':
        this.#onLeaderEntries(from, message);
        if ('votedEnd' in message)
          this.#recordSent(from, from, {
            promised: message.ballot,
            accepted: message.ballot,
            acceptedEnd: message.votedEnd,
          });
        return;
      default:
    }
  }

  /** Checks that the state a replica holds, also after a restart, covers what it has sent. */
  checkPersistedState(me: ReplicaId, state: Readonly<SentState>): void {
    const sent = this.#sentBy(me);
    const isCovered = compareBallots(state.promised, sent.promised) >= 0 && compareLogs(state, sent) >= 0;
    if (isCovered) return;
    this.#options.reportViolation(
      'sent votes are persisted',
      `replica ${me} promised ${formatBallot(sent.promised)} and accepted under ${formatBallot(sent.accepted)} up to slot ${sent.acceptedEnd}, but has stored ${formatBallot(state.promised)} and ${formatBallot(state.accepted)} up to ${state.acceptedEnd}`,
    );
  }

  /** Decisions are checked when leaders announce them. */
  onApplied(): void {
    return;
  }

  /** An installed snapshot covers only decided slots. So does a peer's backlog, which only raises the floor. */
  onEvent(me: ReplicaId, event: string, details: Readonly<Record<string, unknown>>): void {
    this.#decisions.onEvent(me, event, details);
    if (event !== 'installed' && event !== 'snapshot-floor-synced') return;
    const { through, floor } = details;
    const end = event === 'installed' ? Number(through) + 1 : Number(floor);
    this.#installedEnd.set(me, Math.max(this.#installedEnd.get(me) ?? 0, end));
  }

  /** A restarted process must not reuse a ballot (R4). */
  #onPrepare(process: string, ballot: Ballot): void {
    const name = formatBallot(ballot);
    const first = this.#claims.get(name) ?? process;
    this.#claims.set(name, first);
    if (first === process) return;
    this.#options.reportViolation(
      'no ballot is used again after a restart',
      `${name} was claimed by ${first} and by ${process}`,
    );
  }

  #onPromise(
    me: ReplicaId,
    to: ReplicaId,
    { ballot, accepted, acceptedEnd, decidedEnd, isIntact }: Promised,
  ): void {
    const previous = this.#sentTo(me, to);
    this.#checkPromise(me, previous, ballot);
    this.#recordSent(me, to, { promised: ballot, accepted: undefined, acceptedEnd: 0 });
    // A promise may inform the leader of slots decided under an earlier ballot.
    this.#decidedBefore.set(
      formatBallot(ballot),
      Math.max(this.#initialDecidedEnd(ballot, decidedEnd), decidedEnd),
    );
    // A replica whose log may lack entries reports that, and no quorum counts its log.
    if (!isIntact || compareLogs({ accepted, acceptedEnd }, previous) >= 0) return;
    this.#options.reportViolation(
      'an accepted log is never lost',
      `replica ${me} sent a log accepted under ${formatBallot(accepted)} up to slot ${acceptedEnd} after accepting under ${formatBallot(previous.accepted)} up to ${previous.acceptedEnd}`,
    );
  }

  #onAccepted(me: ReplicaId, to: ReplicaId, { ballot, acceptedEnd }: Accepted): void {
    this.#checkPromise(me, this.#sentTo(me, to), ballot);
    this.#recordSent(me, to, { promised: ballot, accepted: ballot, acceptedEnd });
    const ends = this.#acceptedEndsOf(ballot);
    ends.set(me, Math.max(ends.get(me) ?? 0, acceptedEnd));
  }

  #onLeaderEntries(me: ReplicaId, { ballot, first, values, decidedEnd }: AcceptSync | AcceptDecide): void {
    const { voters } = this.#options;
    if (values.length > 0 && first + values.length > voters.endOf(ballot)) {
      const message = `replica ${me} sent slot ${first + values.length - 1} under ${formatBallot(ballot)}`;
      this.#options.reportViolation('a ballot ends with its epoch', message);
    }
    for (const [index, value] of values.entries()) {
      const name = `${formatBallot(ballot)} ${first + index}`;
      const sentBefore = this.#sentValues.get(name);
      this.#sentValues.set(name, value);
      if (sentBefore === undefined || sameBytes(sentBefore, value)) continue;
      this.#options.reportViolation(
        'one value a ballot',
        `two values were sent for slot ${first + index} under ${formatBallot(ballot)}`,
      );
    }
    const checkedEnd = Math.max(this.#initialDecidedEnd(ballot, decidedEnd), this.#installedBefore(ballot));
    if (decidedEnd <= checkedEnd) return;
    // The leader's own acceptance is not sent as a message.
    const others = [...this.#acceptedEndsOf(ballot)].flatMap(([id, end]) =>
      id !== me && end >= decidedEnd ? [id] : [],
    );
    const isDecided = voters.decidesUnder(ballot, new Set([me, ...others]));
    // Where the decision depends on the leader's own acceptance, this message reveals it.
    if (isDecided && !voters.decidesUnder(ballot, new Set(others)))
      this.#recordSent(me, me, { promised: ballot, accepted: ballot, acceptedEnd: decidedEnd });
    if (isDecided) return;
    this.#options.reportViolation(
      'a majority decides',
      `replica ${me} announced the slots below ${decidedEnd} as decided under ${formatBallot(ballot)}, but only ${others.length} others had accepted them`,
    );
  }

  /** A snapshot that a leader installs later justifies no decision under its ballot (R12). */
  #installedBefore(ballot: Ballot): Slot {
    const name = formatBallot(ballot);
    const end = this.#installedEndByBallot.get(name) ?? this.#installedEnd.get(ballot.replica) ?? 0;
    this.#installedEndByBallot.set(name, end);
    return end;
  }

  /** Returns the decided end when the ballot began; the first call for a ballot sets it. */
  #initialDecidedEnd(ballot: Ballot, decidedEnd: Slot): Slot {
    const name = formatBallot(ballot);
    const previous = this.#decidedBefore.get(name) ?? decidedEnd;
    this.#decidedBefore.set(name, previous);
    return previous;
  }

  #checkPromise(me: ReplicaId, previous: SentState, ballot: Ballot): void {
    if (compareBallots(ballot, previous.promised) >= 0) return;
    this.#options.reportViolation(
      'promises never decrease',
      `replica ${me} responded to ballot ${formatBallot(ballot)} after promising ${formatBallot(previous.promised)}`,
    );
  }

  /** Messages to different replicas are unordered, so the state is kept for each receiver as well. */
  #recordSent(me: ReplicaId, to: ReplicaId, sent: SentState): void {
    this.#sentStatesByPair.set(`${me} ${to}`, higherOf(this.#sentTo(me, to), sent));
    this.#sentStates.set(me, higherOf(this.#sentBy(me), sent));
  }

  #sentTo(me: ReplicaId, to: ReplicaId): SentState {
    return this.#sentStatesByPair.get(`${me} ${to}`) ?? nothingSent;
  }

  /** Highest state that `me` has sent to any replica. */
  #sentBy(me: ReplicaId): SentState {
    return this.#sentStates.get(me) ?? nothingSent;
  }

  #acceptedEndsOf(ballot: Ballot): Map<ReplicaId, Slot> {
    const name = formatBallot(ballot);
    const ends = this.#acceptedEnds.get(name) ?? new Map<ReplicaId, Slot>();
    this.#acceptedEnds.set(name, ends);
    return ends;
  }
}
