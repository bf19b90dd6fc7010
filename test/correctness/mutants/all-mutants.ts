import { agreementMutants } from './agreement.js';
import { apiMutants } from './api.js';
import { archiveMutants } from './archive.js';
import { batchMutants } from './batches.js';
import { durabilityMutants } from './durability.js';
import { fastPathMutants } from './fast-paths.js';
import { logMutants } from './log.js';
import { membershipMutants } from './membership.js';
import { copiedRowMutants } from './copied-rows.js';
import { largeStoreMutants } from './large-stores.js';
import type { Mutant } from './mutant.js';
import { neighbourMutants } from './neighbours.js';
import { omnipaxosMutants } from './omnipaxos.js';
import { operationMutants } from './operations.js';
import { ownedSlotMutants } from './owned-slots.js';
import { peerMessageMutants } from './peer-messages.js';
import { primaryBackupMutants } from './primary-backup.js';
import { quotaMutants } from './quotas.js';
import { readMutants } from './reads.js';
import { reportedVoteMutants } from './reported-votes.js';
import { requestIdMutants } from './request-ids.js';
import { requestQueueMutants } from './request-queue.js';
import { seatMutants } from './seats.js';
import { shardMutants } from './shards.js';
import { sleepMutants } from './sleep.js';
import { stateFileMutants } from './state-file.js';
import { submissionMutants } from './submissions.js';
import { trailMutants } from './trail.js';
import { upgradeMutants } from './upgrades.js';
import { versionedStoreMutants } from './versioned-store.js';

/** All mutants, the simplest ones first. */
export const mutants: readonly Mutant[] = [
  ...agreementMutants,
  ...ownedSlotMutants,
  ...submissionMutants,
  ...durabilityMutants,
  ...logMutants,
  ...readMutants,
  ...omnipaxosMutants,
  ...fastPathMutants,
  ...reportedVoteMutants,
  ...sleepMutants,
  ...peerMessageMutants,
  ...primaryBackupMutants,
  ...versionedStoreMutants,
  ...stateFileMutants,
  ...largeStoreMutants,
  ...copiedRowMutants,
  ...neighbourMutants,
  ...requestQueueMutants,
  ...requestIdMutants,
  ...apiMutants,
  ...upgradeMutants,
  ...membershipMutants,
  ...seatMutants,
  ...shardMutants,
  ...batchMutants,
  ...operationMutants,
  ...archiveMutants,
  ...quotaMutants,
  ...trailMutants,
];
