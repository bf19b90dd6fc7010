import { PeerRegistry } from '../replicated-log/peer-registry.js';
import { MemoryPlan } from '../runtime/memory-plan.js';
import { KeyValueStateMachine } from '../state/machine.js';
import { Trail } from '../trail/trail.js';
import type { DivergenceDetector } from './health/divergence.js';
import { epochsOf } from './membership/manager.js';
import { MembershipStore } from './directory/membership-store.js';
import type { ReplicaSettings } from './replica-options.js';

export const newState = (
  settings: ReplicaSettings,
  divergenceDetector: DivergenceDetector,
  trail: Trail | undefined,
): KeyValueStateMachine =>
  new KeyValueStateMachine({
    ...settings,
    ...(settings.directory && { initialStateVersion: settings.directory.initialStateVersion }),
    slotObserver: trail?.recorder,
    tombstonesLimitBytes: memoryPlanOf(settings).bytesFor('tombstones'),
    onCheckpoint: (slot, digest) => divergenceDetector.recordOwn({ slot, digest }),
    ...(settings.onApplied && { onApply: settings.onApplied }),
  });

/** Restores the peers' incarnations and log positions from the data directory. */
export const registryOf = (options: ReplicaSettings, state: KeyValueStateMachine): PeerRegistry => {
  const { directory, logger } = options;
  return new PeerRegistry({
    ...options,
    members: options.knownMembers ?? options.members,
    epochs: epochsOf(state),
    ...(directory && {
      bootCounter: directory.log.bootCounter,
      durableLsn: () => directory.log.durableLsn,
      recorded: MembershipStore.recordedPeers(directory),
    }),
    handshake: 'required',
    onRefusal: (message) =>
      logger.warn('peer-message-refused', 'rejected a message from a peer', { why: message }),
  });
};

export const memoryPlanOf = ({ proposedLimits, memoryBytes }: ReplicaSettings): MemoryPlan =>
  new MemoryPlan(proposedLimits?.heapBytes ?? Infinity, memoryBytes);

export function newTrail(settings: ReplicaSettings): Trail | undefined {
  const { trail, directory, unixTimeMs, clusterId, me, clock, logger } = settings;
  if (trail === undefined || directory === undefined || unixTimeMs === undefined) return undefined;
  return new Trail({
    queueBytes: memoryPlanOf(settings).bytesFor('trailQueue'),
    ...trail,
    identity: { cluster: clusterId, member: me, directory: directory.directoryId },
    logFrame: () => directory.log.durableLsn,
    recoveredLogFrame: directory.recovered.lastLsn,
    clock,
    unixTimeMs,
    logger,
  });
}
