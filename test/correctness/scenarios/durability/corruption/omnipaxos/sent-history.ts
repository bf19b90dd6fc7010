import type { LogState } from '../../../../../../src/engines/omnipaxos/accepted-log.js';
import type { Message } from '../../../../../../src/engines/omnipaxos/messages.js';
import type { Exchange } from '../../../../../../src/engines/omnipaxos/service.js';
import { compareBallots, formatBallot, type Ballot } from '../../../../../../src/replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../../../../../src/replicated-log/ids.js';
import type { SimulatedCluster } from '../../../../../support/simulated-cluster.js';
import { Contradiction } from '../contradiction.js';

/** Calls `listener` for each message that a replica sends, also if it is lost. */
export function onMessages(
  cluster: SimulatedCluster,
  listener: (from: ReplicaId, to: ReplicaId, message: Message) => void,
): void {
  cluster.simulation.network.onSend = ({ name }, frame) => {
    if (!name.startsWith('exchange') || typeof frame === 'string') return;
    const { header, body } = frame as Exchange;
    for (const message of body) listener(header.from, header.to, message);
  };
}

interface LogPosition {
  readonly accepted: Ballot | undefined;
  readonly acceptedEnd: Slot;
}

/** The highest promise and the most recent log that a replica has reported. It comes from messages, never from a disk. */
export interface SentHistory extends LogPosition {
  readonly promised: Ballot | undefined;
}

export const nothingSent: SentHistory = { promised: undefined, accepted: undefined, acceptedEnd: 0 };

/** Orders logs as a leader does when it chooses one to adopt. */
const compareLogs = (one: LogPosition, other: LogPosition): number =>
  compareBallots(one.accepted, other.accepted) || one.acceptedEnd - other.acceptedEnd;

const logText = ({ accepted, acceptedEnd }: LogPosition): string =>
  `the slots below ${acceptedEnd} under ${formatBallot(accepted)}`;

export function withMessage(history: SentHistory, message: Message): SentHistory {
  if (message.kind !== 'prepare' && message.kind !== 'promise' && message.kind !== 'accepted') return history;
  const { ballot } = message;
  const promised = compareBallots(ballot, history.promised) > 0 ? ballot : history.promised;
  const sent = message.kind === 'accepted' ? { accepted: ballot, acceptedEnd: message.acceptedEnd } : history;
  const { accepted, acceptedEnd } = compareLogs(sent, history) > 0 ? sent : history;
  return { promised, accepted, acceptedEnd };
}

function checkPromise({ promised }: SentHistory, ballot: Ballot | undefined, what: string): void {
  if (compareBallots(ballot, promised) >= 0) return;
  throw new Contradiction(`${what} ${formatBallot(ballot)} after the promise ${formatBallot(promised)}`);
}

function checkLog(history: SentHistory, log: LogPosition): void {
  if (compareLogs(log, history) >= 0) return;
  throw new Contradiction(
    `the log counts as intact with ${logText(log)}, after a vote for ${logText(history)}`,
  );
}

/** Checks a message against what the sender had sent before its last start. @throws Contradiction */
export function checkMessage(history: SentHistory, message: Message): void {
  if (message.kind === 'accepted') checkPromise(history, message.ballot, 'a vote under');
  if (message.kind === 'promise') {
    checkPromise(history, message.ballot, 'a promise of');
    if (message.isIntact) checkLog(history, message);
  }
  if (message.kind === 'prepare') {
    if (compareBallots(message.ballot, history.promised) <= 0)
      throw new Contradiction(`ballot ${formatBallot(message.ballot)} is not above all earlier promises`);
    // A leader counts its own log.
    checkLog(history, message);
  }
}

/**
 * Checks the log with which a replica would start. It may lack accepted entries only if it does not count as intact.
 * @param accepted the value that the replica has accepted last in each slot
 * @throws Contradiction
 */
export function checkRecoveredLog(
  history: SentHistory,
  accepted: ReadonlyMap<Slot, Uint8Array>,
  log: LogState,
  unapplied: ReadonlyMap<Slot, Uint8Array>,
): void {
  checkPromise(history, log.promised, 'a start with');
  if (log.isIntact) checkLog(history, { accepted: log.accepted, acceptedEnd: log.floor + log.values.length });
  const entries = log.values.map((value, index) => [log.floor + index, value] as const);
  for (const [slot, value] of [...unapplied, ...entries]) {
    const expected = accepted.get(slot);
    if (expected === undefined || Buffer.compare(value, expected) !== 0)
      throw new Contradiction(`slot ${slot} holds another value than the accepted one`);
  }
}
