import type { ReplicaId, Slot } from '../replicated-log/ids.js';
import { PeerRegistry } from '../replicated-log/peer-registry.js';
import { Listeners } from '../runtime/events.js';
import { MemoryPlan } from '../runtime/memory-plan.js';
import { KeyValueStateMachine } from '../state/machine.js';
import { Trail } from '../trail/trail.js';
import { recoverReplica } from './directory/recovery.js';
import type { Engine, RecoveredEngine } from './engine/engine.js';
import { DivergenceDetector, type CheckpointMismatch } from './health/divergence.js';
import type { Checkpoint } from './membership/handshake.js';
import { linksToMembers } from './membership/links.js';
import { checkFounding } from './directory/lone-founder.js';
import { epochsOf } from './membership/manager.js';
import { MembershipStore } from './directory/membership-store.js';
import type { ReplicaLink, ReplicaOptions, ReplicaSettings } from './replica-options.js';

/** What a replica knows before its engine runs. */
export interface Foundation<Link = object, Recovered extends RecoveredEngine = RecoveredEngine> {
  readonly memoryPlan: MemoryPlan;
  readonly trail: Trail | undefined;
  readonly state: KeyValueStateMachine;
  /** The last slot included in the snapshot that the state was loaded from. */
  readonly loadedThrough: Slot | undefined;
  /** The state of the engine; undefined if the replica runs in memory. */
  readonly recovered: Recovered | undefined;
  readonly registry: PeerRegistry;
  readonly links: ReadonlyMap<ReplicaId, ReplicaLink<Link>>;
  readonly divergenceDetector: DivergenceDetector;
  readonly mismatches: Listeners<[CheckpointMismatch]>;
}

/** Reads the state, the votes and the records of the peers from the data directory. @throws StorageDamage, DirectoryMismatch */
export async function recoverFoundation<Link extends object, Recovered extends RecoveredEngine>(
  options: ReplicaOptions<Link, Recovered, Engine>,
): Promise<Foundation<Link, Recovered>> {
  const { directory, knownMembers = options.members, clock } = options;
  if (directory?.founding !== undefined) await checkFounding(options);
  const memoryPlan = new MemoryPlan(options.proposedLimits?.heapBytes ?? Infinity, options.memoryBytes);
  const trail = newTrail(options, memoryPlan);
  const checkpoints = new Listeners<[Checkpoint]>();
  const state = newState(options, memoryPlan, trail, checkpoints);
  const recovery =
    directory &&
    (await recoverReplica(options.engine, {
      directory,
      state,
      rebuild: options.rebuild,
      memberCount: knownMembers.length,
      logger: options.logger,
      stateMemoryBytes: options.stateMemoryBytes,
      // No request runs yet, so a snapshot can use their memory.
      largeSnapshots: { limitBytes: memoryPlan.bytesFor('largeRequests'), clock },
    }));
  const registry = registryOf(options, state);
  const mismatches = new Listeners<[CheckpointMismatch]>();
  const divergenceDetector = new DivergenceDetector({
    me: options.me,
    epochs: registry.epochs,
    onMismatch: (mismatch) => mismatches.emit(mismatch),
  });
  checkpoints.add((checkpoint) => divergenceDetector.recordOwn(checkpoint));
  return {
    memoryPlan,
    trail,
    state,
    loadedThrough: recovery?.loadedThrough,
    recovered: recovery?.recovered,
    registry,
    links: linksToMembers(registry, (peer) => options.link(peer, registry)),
    divergenceDetector,
    mismatches,
  };
}

function newState(
  settings: ReplicaSettings,
  memoryPlan: MemoryPlan,
  trail: Trail | undefined,
  checkpoints: Listeners<[Checkpoint]>,
): KeyValueStateMachine {
  const { overrides = {} } = settings;
  return new KeyValueStateMachine({
    clusterId: settings.clusterId,
    members: settings.members,
    sessionParameters: settings.sessionParameters,
    initialStateVersion: settings.directory?.initialStateVersion ?? settings.initialStateVersion,
    tombstonesLimitBytes: memoryPlan.bytesFor('tombstones'),
    observer: settings.observer,
    slotObserver: trail?.recorder,
    onCheckpoint: (slot, digest) => checkpoints.emit({ slot, digest }),
    maximumStateVersion: overrides.maximumStateVersion,
    historyLimits: overrides.historyLimits,
    usedHistoryLimitBytes: overrides.usedHistoryLimitBytes,
    keptRequestLimits: overrides.keptRequestLimits,
    chunkLimitFragments: overrides.chunkLimitFragments,
    changeDistanceSlots: overrides.changeDistanceSlots,
    slotLimitBytes: overrides.slotLimitBytes,
    checkpointIntervalSlots: overrides.checkpointIntervalSlots,
    onApply: overrides.onApplied,
  });
}

/** Restores the peers' incarnations and log positions from the data directory. */
function registryOf(settings: ReplicaSettings, state: KeyValueStateMachine): PeerRegistry {
  const { me, clusterId, incarnation, peerUrls, directory, clock, logger } = settings;
  return new PeerRegistry({
    me,
    clusterId,
    incarnation,
    peerUrls,
    members: settings.knownMembers ?? settings.members,
    epochs: epochsOf(state),
    ...(directory && {
      bootCounter: directory.log.bootCounter,
      durableLsn: () => directory.log.durableLsn,
      recorded: MembershipStore.recordedPeers(directory),
    }),
    clock,
    handshake: 'required',
    onRefusal: (message) =>
      logger.warn('peer-message-refused', 'rejected a message from a peer', { why: message }),
  });
}

function newTrail(settings: ReplicaSettings, memoryPlan: MemoryPlan): Trail | undefined {
  const { trail, directory, unixTimeMs, clusterId, me, clock, logger } = settings;
  if (trail === undefined || directory === undefined || unixTimeMs === undefined) return undefined;
  return new Trail({
    queueBytes: memoryPlan.bytesFor('trailQueue'),
    ...trail,
    identity: { cluster: clusterId, member: me, directory: directory.directoryId },
    logFrame: () => directory.log.durableLsn,
    recoveredLogFrame: directory.recovered.lastLsn,
    clock,
    unixTimeMs,
    logger,
  });
}
