import { PeerRegistry } from '../replicated-log/peer-registry.js';
import { MemoryPlan } from '../runtime/memory-plan.js';
import { KeyValueStateMachine } from '../state/machine.js';
import type { DivergenceDetector } from './divergence.js';
import { epochsOf } from './membership/manager.js';
import { MembershipStore } from './membership/membership-store.js';
import type { ReplicaSettings } from './replica-options.js';

export const newState = (
  settings: ReplicaSettings,
  divergenceDetector: DivergenceDetector,
): KeyValueStateMachine =>
  new KeyValueStateMachine({
    ...settings,
    ...(settings.directory && { initialStateVersion: settings.directory.initialStateVersion }),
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
