import { OmnipaxosLog } from '../../engines/omnipaxos/omnipaxos-log.js';
import { OmnipaxosPeer } from '../../engines/omnipaxos/peer.js';
import { omnipaxosJournal, omnipaxosRecordToLog } from '../../engines/omnipaxos/records.js';
import { recoverOmnipaxos, type RecoveredOmnipaxos } from '../../engines/omnipaxos/recovery.js';
import type { OmnipaxosLink } from '../../engines/omnipaxos/service.js';
import { batchCheck } from '../../replicated-log/batch-check.js';
import type { Slot } from '../../replicated-log/ids.js';
import type { Engine, EngineFactory, EngineOptions, LeaderStatus, StoredValue } from './engine.js';

/** A log replicated by an elected leader (OmniPaxos). */
export interface OmnipaxosEngine extends Engine {
  readonly peer: OmnipaxosPeer;
}

export const omnipaxosEngine: EngineFactory<OmnipaxosLink, RecoveredOmnipaxos, OmnipaxosEngine> = {
  name: 'omnipaxos',
  recover: ({ records, hardState, damage }, coveredThrough) =>
    recoverOmnipaxos(records, hardState, damage, coveredThrough),
  storedValues: ({ records, hardState, damage }, coveredThrough) => {
    const { unapplied, log } = recoverOmnipaxos(records, hardState, damage, coveredThrough);
    const values = new Map<Slot, StoredValue>();
    for (const [slot, value] of unapplied) values.set(slot, { kind: 'decided', value });
    for (const [index, value] of log.values.entries()) {
      const slot = log.floor + index;
      values.set(
        slot,
        slot < log.decidedEnd ? { kind: 'decided', value } : { kind: 'vote', value, ballot: log.accepted },
      );
    }
    return values;
  },
  open,
};

function open(options: EngineOptions<OmnipaxosLink, RecoveredOmnipaxos>): OmnipaxosEngine {
  const { clock, sleep, fatal, recovered, loadedThrough } = options;
  const trace = options.isTraced === false ? undefined : options.trace;
  const checkBatch = batchCheck(options.stateMachine);
  const missingThrough = recovered?.missingThrough ?? -1;
  const hasState = (): boolean => (log.applied ?? -1) >= missingThrough;
  const peer = new OmnipaxosPeer({
    registry: options.registry,
    links: options.links,
    journal: omnipaxosJournal(options.journal),
    voteGuard: options.voteGuard,
    checkValue: (value): void => {
      if (!log.isOwnBatch(value)) checkBatch(value);
    },
    // A leader stops proposing soon unless it applies, so all writes would wait for the transfer of its state.
    mayLead: (): boolean => hasState() && options.disk?.mayLead !== false,
    mayPropose: () => options.disk?.mayPropose !== false,
    mayAccept: () => options.disk?.mayAccept !== false,
    mayReportVotes: options.mayReportVotes,
    isSaturated: (): boolean =>
      !hasState() && log.status().heldBytes > (options.statelessLogBytes ?? Infinity),
    ...(recovered === undefined ? {} : { recovered }),
    clock,
    sleep,
    random: options.random,
    electionTimeoutMs: options.electionTimeoutMs,
    roundTimeoutMs: options.roundTimeoutMs,
    trace,
    onFatalError: fatal,
  });
  // The peer has its own lists. These live as long as the options, and would keep the values after a truncation.
  recovered?.log.values.splice(0);
  recovered?.unapplied.clear();
  const log = new OmnipaxosLog({
    peer,
    stateMachine: options.stateMachine,
    clock,
    sleep,
    ...(loadedThrough === undefined ? {} : { recoveredThrough: loadedThrough }),
    onPeerCompacted: options.onSnapshotRequired,
    onFatalError: fatal,
    trace,
    observer: options.observer,
    sliceLimits: options.sliceLimits,
    batchTime: options.batchTime,
  });
  return {
    peer,
    log,
    get isReady() {
      return log.hasLeader;
    },
    get isSettled() {
      return peer.isSettled && log.applied === log.lastSlot;
    },
    get leader() {
      return leaderStatus(peer);
    },
    get slowMembers() {
      return peer.slowMembers;
    },
    get unavailableReason() {
      return peer.core.log.isIntact
        ? ''
        : 'its log is damaged: it will not vote until a leader has synchronized it';
    },
    replay: () => log.replay(),
    start: () => peer.start(),
    takeOver: () => peer.takeOver(),
    liveRecords: () => peer.liveRecords()?.map(omnipaxosRecordToLog),
  };
}

function leaderStatus({ leadership, core, registry, lateness }: OmnipaxosPeer): LeaderStatus {
  const { phase, election } = core;
  const isFollowing = leadership.kind === 'following';
  return {
    replica: isFollowing ? leadership.leader : registry.me,
    // A follower serves before the election notes its first leader at the end of a round.
    ballot: isFollowing ? (election.leader ?? core.submissionBallot) : leadership.ballot,
    phase: phase.kind,
    lateHeartbeats: lateness.heartbeats,
    longestStallMs: lateness.longestStallMs,
  };
}
