import type { ConnectToGroup } from '../../api/shards/links.js';
import type { EngineName } from '../../replica/engine/engine.js';
import type { Replica } from '../../replica/replica.js';
import type { ReplicaSettings, TestOverrides } from '../../replica/replica-options.js';
import type { ReadPath } from '../../replica/requests/frontend.js';
import type { AllGroups } from '../../replica/service-backend.js';
import type { ApplyObserver } from '../../state/machine.js';
import type { DiskLatency } from '../core/machine.js';
import type { SimulatedProcess } from '../core/process.js';
import type { SessionParameters } from '../../state/limits.js';
import type { LogLimits } from '../../replica/snapshots/compactor.js';
import type { SliceLimits } from '../../runtime/time-slices.js';
import type { Impostor } from '../faults/impostor.js';
import type { SentWrites } from '../monitors/sent-writes.js';

/** Makes a cluster one of several groups. */
export interface GroupOptions {
  /** Of the hosts and the cluster id. */
  readonly namePrefix: string;
  readonly pieceBytes: number;
  readonly purgeDelayMs?: number;
  readonly connectFrom: (host: string, process: SimulatedProcess) => ConnectToGroup;
  readonly onStarted: (replica: Replica, allGroups: AllGroups | undefined) => void;
}

export interface VotingClusterOptions
  extends
    Pick<ReplicaSettings, 'proposedLimits' | 'stateMemoryBytes'>,
    Pick<TestOverrides, 'slotLimitBytes' | 'keptRequestLimits' | 'diskQueueBytes' | 'usedHistoryLimitBytes'> {
  readonly engine: EngineName;
  readonly replicaCount: number;
  readonly sessionParameters: SessionParameters;
  readonly checkpointIntervalSlots: number;
  readonly sliceLimits?: SliceLimits | undefined;
  readonly logLimits: LogLimits;
  readonly segmentBytes: number;
  readonly reads: ReadPath;
  /** Default: 100. With a longer one, fewer heartbeats must be simulated. */
  readonly electionTimeoutMs?: number;
  readonly diskLatency: DiskLatency;
  /** Whether the replicas have no access file, so that the users of the Auth API decide. */
  readonly enablesAuth?: boolean;
  /** Sends impossible messages in the name of the replicas. */
  readonly impostor?: Impostor | undefined;
  /** Called when a restored cluster takes the place of the one before. */
  readonly onRestored?: () => void;
  /** The cluster begins with software that applies no later state version; see `upgrade`. Default: the latest software. */
  readonly earlierStateVersion?: number | undefined;
  /** The sum of the steps that clocks take in the run. Default: 0. */
  readonly clockJumpsMs?: number;
  /** Whether the starts that the table of request ids refuses must lie in the past. A restore rightly refuses some later ones. */
  readonly checksForgottenStarts?: boolean;
  /** The time from the upgrade of the last member to the raise of the state version. Default: a second. */
  readonly upgradeWaitMs?: number;
  /** Whether an operator finishes the upgrade as soon as the cluster accepts that. */
  readonly finishesUpgrade?: boolean;
  readonly onApplied?: ApplyObserver;
  /** See R17. Default: far less than in production, which also limits the slots in flight. */
  readonly changeDistanceSlots?: number;
  readonly group?: GroupOptions;
  /** With it, the replicas keep trails, which are compared with it. */
  readonly sentWrites?: SentWrites | undefined;
}
