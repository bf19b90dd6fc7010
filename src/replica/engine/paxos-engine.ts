import { isSkipBallot } from '../../engines/paxos/first-round.js';
import type { PaxosLink, SlotRange } from '../../engines/paxos/messages.js';
import { PaxosLog } from '../../engines/paxos/paxos-log.js';
import { PaxosPeer } from '../../engines/paxos/peer.js';
import { paxosJournal, paxosRecordToLog } from '../../engines/paxos/records.js';
import { recoverPaxos, type RecoveredPaxos } from '../../engines/paxos/recovery.js';
import { batchCheck } from '../../replicated-log/batch-check.js';
import type { Slot } from '../../replicated-log/ids.js';
import { limits, logMemoryBytes } from '../../replicated-log/limits.js';
import type { Engine, EngineFactory, EngineOptions, StoredValue } from './engine.js';

/** A log of independent Paxos instances, one for each slot. */
export interface PaxosEngine extends Engine {
  readonly peer: PaxosPeer;
}

export const paxosEngine: EngineFactory<PaxosLink, RecoveredPaxos, PaxosEngine> = {
  name: 'paxos',
  recover: ({ records, hardState, damage }, coveredThrough) =>
    recoverPaxos(records, hardState, damage, coveredThrough),
  storedValues: ({ records, hardState, damage }, coveredThrough) => {
    const { unapplied, instances } = recoverPaxos(records, hardState, damage, coveredThrough);
    const values = new Map<Slot, StoredValue>();
    for (const [slot, value] of unapplied) values.set(slot, { kind: 'decided', value });
    for (const [slot, instance] of instances) {
      if (instance.phase === 'decided') values.set(slot, { kind: 'decided', value: instance.value });
      else if (instance.vote !== undefined)
        values.set(slot, { kind: 'vote', ...instance.vote, isSkip: isSkipBallot(instance.vote.ballot) });
    }
    return values;
  },
  open,
};

function open(options: EngineOptions<PaxosLink, RecoveredPaxos>): PaxosEngine {
  const { clock, random, trace, fatal, recovered, loadedThrough } = options;
  // The slots that are applied next always have room, so a full log never keeps the replica from catching up (R12).
  const hasRoomFor = (slot: Slot): boolean =>
    slot <= (log.applied ?? -1) + limits.windowSlots ||
    logMemoryBytes(peer.heldInstances, peer.heldBytes) <= (options.statelessLogBytes ?? Infinity);
  const peer = new PaxosPeer({
    registry: options.registry,
    links: options.links,
    journal: paxosJournal(options.journal),
    voteGuard: options.voteGuard,
    hasRoomFor: (slot): boolean => options.disk?.mayAccept !== false && hasRoomFor(slot),
    mayClaimSlots: options.mayClaimSlots,
    checkValue: batchCheck(options.stateMachine),
    ...(recovered === undefined ? {} : { recovered }),
    clock,
    random,
    roundTimeoutMs: options.roundTimeoutMs,
    trace,
    onFatalError: fatal,
  });
  // The peer has its own lists. These live as long as the options, and would keep the values after a truncation.
  recovered?.instances.clear();
  recovered?.unapplied.clear();
  peer.onPeerCompacted((replica, _slot, floor) => options.onSnapshotRequired(replica, floor));
  const log = new PaxosLog({
    peer,
    stateMachine: options.stateMachine,
    clock,
    random,
    ...(loadedThrough === undefined ? {} : { recoveredThrough: loadedThrough }),
    onFatalError: fatal,
    trace,
    observer: options.observer,
    sliceLimits: options.sliceLimits,
    batchTime: options.batchTime,
    maySubmit: options.maySubmit,
  });
  return {
    peer,
    log,
    leader: undefined,
    isReady: true,
    get unavailableReason() {
      return abstentionReason(peer.abstention);
    },
    replay: () => log.replay(),
    // Without a leader there is nothing to start: a peer runs an instance when it has a value to propose or a gap to fill.
    start: () => undefined,
    liveRecords: () => peer.liveRecords().map(paxosRecordToLog),
  };
}

const abstentionReason = (range: SlotRange | undefined): string =>
  range === undefined
    ? ''
    : `its log is damaged at slots ${range.first} to ${range.last}: it will not vote on these or earlier slots until it has recovered them`;
