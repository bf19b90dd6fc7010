/** `synod/server`: embeddable replicas, and the bare Paxos and OmniPaxos libraries. */

import { nodeVersionProblem } from '../nodejs/version.js';

export {
  startReplica,
  type JoinClusterOptions,
  type SingleReplicaOptions,
  type StartReplicaOptions,
} from './start-replica.js';
export type { RunningReplica } from './services/client-services.js';
export { startPrimaryBackup, type StartPrimaryBackupOptions } from './start-primary-backup.js';
export {
  startViewService,
  type RunningViewService,
  type StartViewServiceOptions,
  type ViewReport,
} from './start-view-service.js';
export type { PeerStatus, ReplicaStatus, ViewStatus } from '../replica/status.js';
export { makePaxosPeer, type PaxosPeerOptions, type RunningPaxosPeer } from './paxos-peer.js';
export type { InstanceStatus, PaxosPeer } from '../engines/paxos/peer.js';
export { makeOmnipaxosPeer, type OmnipaxosPeerOptions, type RunningOmnipaxosPeer } from './omnipaxos-peer.js';
export type { Decision, DecisionsOptions } from './omnipaxos-peer.js';
export type { OmnipaxosPeer, ProposalOutcome } from '../engines/omnipaxos/peer.js';
export type { Leadership } from '../engines/omnipaxos/core.js';
export type { TracingOptions } from './monitoring/monitoring.js';
export type { TrailOptions } from './trail.js';
export type { PeerTls, ServerTls } from './tls.js';
export { CredentialsError } from '../tls/credentials.js';
export { OptionsError, type MemberOption } from '../bootstrap/members.js';
export { JoinError } from './join.js';
export { ListenError } from '../rpc/server.js';
export type { Logger } from '../runtime/logger.js';
export { version } from '../bootstrap/defaults.js';
export { AccessFileError } from '../api/access/access-file.js';
export { UnusableDirectory } from '../nodejs/directory.js';
export { DirectoryInUse } from '../nodejs/directory-lock.js';
export { DirectoryMismatch } from '../replica/directory/identity.js';
export { ForeignCluster, RemovedFromCluster, UnknownIncarnation } from '../replica/membership/admission.js';
export { EarlierRelease } from '../replica/membership/closed-phase.js';
export { StorageDamage, StorageFailure } from '../storage/errors.js';

// An error would also stop the programs that import only the client from `synod`.
const problem = nodeVersionProblem();
if (problem !== undefined) process.emitWarning(problem);
