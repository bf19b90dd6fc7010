import { compareBallots } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { limits } from '../../replicated-log/limits.js';
import {
  countVoters,
  includesMajority,
  majorityOfVoters,
  type Epoch,
} from '../../replicated-log/membership.js';
import type { AcceptedLog } from './accepted-log.js';
import { checkDecided } from './invariants.js';
import type { Accepted, NotAccepted, PageReceived, Promised } from './messages.js';
import {
  initialAckTimeout,
  backedOff,
  restarted,
  type Follower,
  type Leading,
  type AckTimeout,
  type Preparing,
} from './phase.js';
import type { Step } from './step.js';

/** Dependencies of a leader. */
export interface LeaderContext {
  readonly me: ReplicaId;
  /** All other members. Those without a vote follow the leader too. */
  readonly peers: () => readonly ReplicaId[];
  epoch: Epoch;
  readonly log: AcceptedLog;
  readonly step: Step;
  /** Whether records can be written (R15). */
  readonly hasSpace: () => boolean;
  readonly isConnected: (peer: ReplicaId) => boolean;
  /** The sequence number of the next Prepare to a follower. */
  readonly nextSync: (peer: ReplicaId) => number;
}

type LeaderPhase = Preparing | Leading;

/**
 * Sends Prepare to one follower and discards the progress of an earlier one.
 * @param timeout how long to wait for the promise
 */
export function sendPrepare(
  context: LeaderContext,
  phase: LeaderPhase,
  peer: ReplicaId,
  timeout: AckTimeout = initialAckTimeout(),
): void {
  const isReady = phase.kind === 'leading' || phase.isPromiseDurable;
  if (!isReady || !context.isConnected(peer)) {
    phase.followers.set(peer, { kind: 'idle' });
    return;
  }
  const { accepted, acceptedEnd, decidedEnd } = context.log;
  const sync = context.nextSync(peer);
  phase.followers.set(peer, { kind: 'prepare-sent', sync, pages: [], timeout });
  context.step.send(peer, { kind: 'prepare', ballot: phase.ballot, sync, accepted, acceptedEnd, decidedEnd });
}

export function broadcastPrepare(context: LeaderContext, phase: LeaderPhase): void {
  for (const peer of context.peers()) sendPrepare(context, phase, peer);
}

/** Collects a page of a promise. Returns the next phase. */
export function onPromise(
  context: LeaderContext,
  phase: LeaderPhase,
  from: ReplicaId,
  message: Promised,
): LeaderPhase {
  const follower = phase.followers.get(from);
  if (follower?.kind !== 'prepare-sent' || follower.sync !== message.sync) return phase;
  if (message.page !== follower.pages.length) return phase;
  const pages = [...follower.pages, message];
  if (!message.last) {
    phase.followers.set(from, { ...follower, pages, timeout: restarted(follower.timeout) });
    return phase;
  }
  const first = pages[0]?.first ?? message.first;
  const values = pages.flatMap((page) => page.values);
  const { timeout } = follower;
  phase.followers.set(from, {
    kind: 'promised',
    sync: message.sync,
    promise: message,
    timeout,
    first,
    values,
  });
  if (phase.kind === 'preparing') return tryLead(context, phase);
  withdrawReports(phase, from, message);
  syncFollower(context, phase, from, message, timeout);
  return phase;
}

/** Reads need not cover a report that the follower has dropped before it had the entries, as after its disk has filled up (R28). */
function withdrawReports({ reportedEnds }: Leading, from: ReplicaId, promise: Promised): void {
  if (promise.isIntact) reportedEnds.set(from, Math.min(reportedEnds.get(from) ?? 0, promise.acceptedEnd));
}

type PromisedFollower = Extract<Follower, { readonly kind: 'promised' }>;

const promisedFollowers = (phase: Preparing): [ReplicaId, PromisedFollower][] =>
  [...phase.followers].flatMap(([peer, follower]) =>
    follower.kind === 'promised' ? [[peer, follower]] : [],
  );

/** A decided index at the floor can come from a snapshot, with decisions under a higher ballot than the promised one (R12). */
const mayComeFromSnapshot = ({ decidedEnd, floor }: Promised): boolean => decidedEnd <= floor;

/** Starts to lead if a majority has promised and the most recent log among them is available. */
export function tryLead(context: LeaderContext, phase: Preparing): LeaderPhase {
  const { me, epoch, log, step, hasSpace } = context;
  const promises = promisedFollowers(phase);
  const intact = promises.filter(([, { promise }]) => promise.isIntact);
  const isMajority = includesMajority(epoch, [me, ...intact.map(([peer]) => peer)]);
  if (!phase.isPromiseDurable || !isMajority || !hasSpace()) return phase;
  const adopted = { accepted: log.accepted, end: log.acceptedEnd };
  let best: [ReplicaId, PromisedFollower] | undefined;
  for (const candidate of intact) {
    const { accepted, acceptedEnd } = candidate[1].promise;
    const order = compareBallots(accepted, adopted.accepted) || acceptedEnd - adopted.end;
    if (order <= 0) continue;
    [adopted.accepted, adopted.end, best] = [accepted, acceptedEnd, candidate];
  }
  if (best !== undefined && best[1].promise.floor > best[1].first) {
    step.emit({ kind: 'compacted', peer: best[0], floor: best[1].promise.floor });
    return phase;
  }
  // The most recent log among those of a majority has every decided entry.
  const ahead = promises.find(([, { promise }]) => promise.decidedEnd > adopted.end);
  if (ahead !== undefined) {
    const [peer, { promise }] = ahead;
    phase.followers.set(peer, { kind: 'idle' });
    const problem = `it reports slots below ${promise.decidedEnd} as decided, and no majority has them`;
    if (!mayComeFromSnapshot(promise)) step.emit({ kind: 'contradiction', peer, problem });
    return phase;
  }
  const { first, values } = best?.[1] ?? { first: log.acceptedEnd, values: [] };
  return adopt(context, phase, adopted, first, values);
}

/** Adopts the most recent log. From here on the log of this replica is authoritative. */
function adopt(
  context: LeaderContext,
  phase: Preparing,
  adopted: Leading['adopted'],
  first: Slot,
  values: readonly Uint8Array[],
): Leading {
  const { log, step, me } = context;
  const { ballot, followers } = phase;
  step.record(log.replace(ballot, first, values));
  const decidedEnds = promisedFollowers(phase).map(([, { promise }]) =>
    mayComeFromSnapshot(promise) ? 0 : promise.decidedEnd,
  );
  const decidedEnd = Math.max(log.decidedEnd, ...decidedEnds);
  checkDecided(log.decidedEnd, decidedEnd, log.acceptedEnd);
  log.decide(decidedEnd);
  step.record(log.takeDecided());
  step.ackAfterSync({ kind: 'local-accepted', ballot, acceptedEnd: log.acceptedEnd });
  const leading: Leading = {
    kind: 'leading',
    ballot,
    adopted,
    followers,
    acceptedEnds: new Map([[me, 0]]),
    reportedEnds: new Map(),
  };
  for (const [peer, { promise, timeout }] of promisedFollowers(phase)) {
    syncFollower(context, leading, peer, promise, timeout);
  }
  step.emit({ kind: 'synchronized' });
  return leading;
}

/** Sends a follower the entries that it lacks or that differ. */
function syncFollower(
  context: LeaderContext,
  phase: Leading,
  peer: ReplicaId,
  promise: Promised,
  before: AckTimeout,
): void {
  // A follower may hold more than its leader, after installing a snapshot with decisions of a later leader.
  const next = Math.min(syncPoint(phase, promise), context.log.acceptedEnd);
  if (next < context.log.floor) {
    phase.followers.set(peer, { kind: 'needs-snapshot' });
    context.step.send(peer, { kind: 'compacted', ballot: phase.ballot, floor: context.log.floor });
    return;
  }
  const timeout = restarted(before);
  sendPage(context, phase, peer, { kind: 'syncing', sync: promise.sync, page: 0, next, timeout });
}

/**
 * The slot from which a follower's log is replaced. Logs accepted under one ballot are prefixes of one log; other logs
 * agree only up to the decided index.
 */
function syncPoint({ ballot, adopted }: Leading, promise: Promised): Slot {
  const { accepted, acceptedEnd, decidedEnd } = promise;
  // A log with possible gaps may lack entries below its end.
  if (!promise.isIntact) return decidedEnd;
  if (compareBallots(accepted, ballot) === 0) return Math.max(acceptedEnd, decidedEnd);
  if (compareBallots(accepted, adopted.accepted) === 0) {
    return Math.max(Math.min(acceptedEnd, adopted.end), decidedEnd);
  }
  return decidedEnd;
}

type SyncingFollower = Extract<Follower, { readonly kind: 'syncing' }>;

function sendPage(context: LeaderContext, phase: Leading, peer: ReplicaId, follower: SyncingFollower): void {
  const { log, step } = context;
  const { sync, page, next } = follower;
  const timeout = restarted(follower.timeout);
  const values = log.entries.page(next, limits.decidedPageBytes);
  const end = next + values.length;
  const last = end >= log.acceptedEnd;
  const { decidedEnd } = log;
  step.send(peer, {
    kind: 'accept-sync',
    ballot: phase.ballot,
    sync,
    page,
    first: next,
    values,
    last,
    decidedEnd,
  });
  if (last) {
    const synced = { sync, counter: 0, sentEnd: end, sentDecidedEnd: decidedEnd, sentVotedEnd: 0, timeout };
    phase.followers.set(peer, { kind: 'synced', ...synced });
  } else {
    phase.followers.set(peer, { kind: 'syncing', sync, page: page + 1, next: end, timeout });
  }
}

export function onPageReceived(
  context: LeaderContext,
  phase: Leading,
  from: ReplicaId,
  { sync, page }: PageReceived,
): void {
  const follower = phase.followers.get(from);
  if (follower?.kind !== 'syncing' || follower.sync !== sync || follower.page !== page + 1) return;
  if (follower.next < context.log.floor) sendPrepare(context, phase, from);
  else sendPage(context, phase, from, follower);
}

/** Appends values to the own log. Followers receive them with `sendThrough`. */
export function append(
  { log, step }: LeaderContext,
  { ballot }: Leading,
  values: readonly Uint8Array[],
): void {
  step.record(log.append(ballot, values));
  step.record(log.takeDecided());
  step.ackAfterSync({ kind: 'local-accepted', ballot, acceptedEnd: log.acceptedEnd });
}

/** Sends a synchronized follower what it lacks of the entries below `end`, and of the decisions among them. */
export function sendThrough(context: LeaderContext, phase: Leading, peer: ReplicaId, end: Slot): void {
  const { log, step } = context;
  const { ballot } = phase;
  const follower = phase.followers.get(peer);
  if (follower?.kind !== 'synced') return;
  while (follower.sentEnd < end || follower.sentDecidedEnd < Math.min(log.decidedEnd, end)) {
    const { sync, sentEnd: first, timeout } = follower;
    const values = log.entries.page(first, limits.decidedPageBytes, end);
    if (values.length > 0) timeout.remainingTicks = timeout.totalTicks;
    follower.counter += 1;
    follower.sentEnd += values.length;
    follower.sentDecidedEnd = Math.min(log.decidedEnd, follower.sentEnd);
    const { counter, sentDecidedEnd: decidedEnd } = follower;
    step.send(peer, { kind: 'accept-decide', ballot, sync, counter, first, values, decidedEnd });
  }
}

/** Lets a follower decide the entries below `end` with its own vote (R28). Returns false if it must wait for the decision instead. */
export function reportVote(context: LeaderContext, phase: Leading, peer: ReplicaId, end: Slot): boolean {
  const { me, epoch, step } = context;
  const { ballot, acceptedEnds, reportedEnds } = phase;
  const follower = phase.followers.get(peer);
  const isDurable = end <= (acceptedEnds.get(me) ?? 0);
  if (!isDurable || follower?.kind !== 'synced' || !includesMajority(epoch, [me, peer])) return false;
  if (end <= follower.sentVotedEnd) return true;
  sendThrough(context, phase, peer, end);
  reportedEnds.set(peer, Math.max(reportedEnds.get(peer) ?? 0, end));
  follower.sentVotedEnd = end;
  follower.counter += 1;
  const { sync, counter, sentEnd: first, sentDecidedEnd: decidedEnd } = follower;
  step.send(peer, {
    kind: 'accept-decide',
    ballot,
    sync,
    counter,
    first,
    values: [],
    decidedEnd,
    votedEnd: end,
  });
  return true;
}

/**
 * Records that a member, possibly this one, has persisted the log through `acceptedEnd`. Entries persisted by a
 * majority of the voters are decided.
 */
export function onAccepted(
  { log, epoch }: LeaderContext,
  phase: Leading,
  from: ReplicaId,
  { acceptedEnd }: Pick<Accepted, 'acceptedEnd'>,
): void {
  const { acceptedEnds, followers } = phase;
  // A log never shrinks under one ballot, so a late acknowledgement can be ignored.
  acceptedEnds.set(from, Math.max(acceptedEnds.get(from) ?? 0, acceptedEnd));
  const follower = followers.get(from);
  if (follower?.kind === 'synced') {
    follower.timeout = initialAckTimeout();
    // It needs no message for what it decides itself.
    follower.sentDecidedEnd = Math.max(follower.sentDecidedEnd, Math.min(follower.sentVotedEnd, acceptedEnd));
  }
  if (acceptedEnd <= log.decidedEnd) return;
  for (const voter of epoch.voters) {
    const end = acceptedEnds.get(voter) ?? 0;
    if (end > log.decidedEnd && votersThrough(epoch, phase, end).length >= majorityOfVoters(epoch))
      log.decide(end);
  }
}

/** The voters that have persisted the log below `end`. */
export function votersThrough({ voters }: Epoch, { acceptedEnds }: Leading, end: Slot): ReplicaId[] {
  return voters.filter((voter) => (acceptedEnds.get(voter) ?? 0) >= end);
}

/**
 * Handles the refusal of a follower that has promised a higher ballot. Returns whether a majority can still follow this
 * leader.
 */
export function onNotAccepted(
  { epoch }: LeaderContext,
  phase: LeaderPhase,
  from: ReplicaId,
  { promised }: NotAccepted,
): boolean {
  phase.followers.set(from, { kind: 'refused', promised });
  const refusing = [...phase.followers].flatMap(([peer, { kind }]) => (kind === 'refused' ? [peer] : []));
  return epoch.voters.length - countVoters(epoch, refusing) >= majorityOfVoters(epoch);
}

/** Sends Prepare again to followers whose answer is overdue. */
export function onLeaderTick(context: LeaderContext, phase: LeaderPhase): void {
  for (const [peer, follower] of phase.followers) {
    switch (follower.kind) {
      case 'synced': {
        const accepted = phase.kind === 'leading' ? (phase.acceptedEnds.get(peer) ?? 0) : 0;
        if (accepted >= follower.sentEnd) continue;
        break;
      }
      case 'prepare-sent':
      case 'syncing':
        break;
      default:
        continue;
    }
    follower.timeout.remainingTicks -= 1;
    if (follower.timeout.remainingTicks <= 0) sendPrepare(context, phase, peer, backedOff(follower.timeout));
  }
}
