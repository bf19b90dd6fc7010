import { compareBallots } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { limits } from '../../replicated-log/limits.js';
import type { AcceptedLog } from './accepted-log.js';
import type { AcceptDecide, AcceptSync, Prepare } from './messages.js';
import {
  followerTimeoutTicks,
  type AwaitingSync,
  type Following,
  type Phase,
  type Recovering,
} from './phase.js';
import type { Step } from './step.js';

/** Dependencies of a follower. */
export interface FollowerContext {
  readonly log: AcceptedLog;
  readonly step: Step;
  /** Whether records can be written (R15). */
  readonly hasSpace: () => boolean;
}

/** Not synchronized with any leader; requests a Prepare at the next tick. */
export const recovering: Recovering = { kind: 'recovering', retryInTicks: 1 };

/**
 * Promises the ballot and returns the state of the log. A repeated Prepare of the promised ballot comes from the same
 * leader and is answered with the current state (R4). The caller has refused lower ballots.
 */
export function onPrepare({ log, step }: FollowerContext, from: ReplicaId, message: Prepare): AwaitingSync {
  const { ballot, sync } = message;
  if (compareBallots(ballot, log.promised) > 0) step.record(log.promise(ballot));
  sendPromise({ log, step }, from, message);
  return { kind: 'promised', ballot, sync, pages: [], timeoutTicks: followerTimeoutTicks };
}

/** Sends the entries that the leader may lack, in pages. */
function sendPromise(
  { log, step }: Pick<FollowerContext, 'log' | 'step'>,
  to: ReplicaId,
  { ballot, sync, ...leader }: Prepare,
): void {
  const { accepted, acceptedEnd, decidedEnd, floor, isIntact } = log;
  let first = firstLacked(log, leader);
  const common = {
    kind: 'promise',
    ballot,
    sync,
    accepted,
    acceptedEnd,
    decidedEnd,
    floor,
    isIntact,
  } as const;
  // The leader must fetch truncated entries as a snapshot, which it derives from `floor`.
  const end = first < floor ? first : acceptedEnd;
  for (let page = 0, last = false; !last; page += 1) {
    const values = first < end ? log.entries.page(first, limits.decidedPageBytes) : [];
    last = first + values.length >= end;
    step.sendAfterSync(to, { ...common, page, first, values, last });
    first += values.length;
  }
}

function firstLacked(
  log: AcceptedLog,
  leader: Pick<Prepare, 'accepted' | 'acceptedEnd' | 'decidedEnd'>,
): Slot {
  if (!log.isIntact) return log.acceptedEnd;
  const order = compareBallots(log.accepted, leader.accepted);
  if (order > 0) return Math.min(leader.decidedEnd, log.acceptedEnd);
  if (order === 0) return Math.min(leader.acceptedEnd, log.acceptedEnd);
  return log.acceptedEnd;
}

/** Collects a page of the leader's log. The last page replaces the log with all of them at once. */
export function onAcceptSync(
  { log, step, hasSpace }: FollowerContext,
  phase: AwaitingSync,
  from: ReplicaId,
  message: AcceptSync,
): Phase {
  const { ballot, sync, page, last } = message;
  if (sync !== phase.sync || page !== phase.pages.length) return phase;
  const pages = [...phase.pages, message];
  if (!last) {
    step.send(from, { kind: 'page-received', ballot, sync, page });
    return { ...phase, pages, timeoutTicks: followerTimeoutTicks };
  }
  if (!hasSpace()) return recovering;
  const values = pages.flatMap((each) => each.values);
  step.record(log.replace(ballot, pages[0]?.first ?? message.first, values));
  log.decide(message.decidedEnd);
  step.record(log.takeDecided());
  // A snapshot with the decisions of a later leader can reach beyond the log of this leader (R12).
  const acceptedEnd = log.entries.size > 0 ? log.acceptedEnd : message.first + message.values.length;
  step.sendAfterSync(from, { kind: 'accepted', ballot, acceptedEnd });
  step.emit({ kind: 'synchronized' });
  return { kind: 'following', ballot, sync, counter: 0 };
}

/** Appends the next entries of the leader's log. */
export function onAcceptDecide(
  { log, step, hasSpace }: FollowerContext,
  phase: Following,
  from: ReplicaId,
  { ballot, sync, counter, first, values, decidedEnd }: AcceptDecide,
): Phase {
  if (sync !== phase.sync || counter <= phase.counter) return phase;
  const hasGap = counter > phase.counter + 1 || first !== log.acceptedEnd;
  if (hasGap || (values.length > 0 && !hasSpace())) return requestPrepare(step, from, log);
  if (values.length > 0) {
    step.record(log.append(ballot, values));
    step.sendAfterSync(from, { kind: 'accepted', ballot, acceptedEnd: log.acceptedEnd });
  }
  log.decide(decidedEnd);
  if (values.length > 0) step.record(log.takeDecided());
  return { kind: 'following', ballot: phase.ballot, sync, counter };
}

/** Requests a new Prepare after a message of the leader was lost. */
export function requestPrepare(step: Step, leader: ReplicaId, log: AcceptedLog): Recovering {
  step.send(leader, { kind: 'prepare-request', promised: log.promised });
  return { kind: 'recovering', retryInTicks: followerTimeoutTicks };
}
