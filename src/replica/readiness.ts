import type { ReplicaId, Slot } from '../replicated-log/ids.js';
import type { Membership } from '../replicated-log/membership.js';
import { closureOf } from '../state/administration.js';
import { missingProtection, type ProtectionGaps } from '../state/protection.js';
import type { KeyValueStateMachine } from '../state/machine.js';
import type { Engine } from './engine/engine.js';
import type { FirstRevision } from './requests/first-revision.js';
import type { DiskHealth } from './health/disk-health.js';
import type { MemberDisks } from './health/member-disks.js';
import type { ReadProbe } from './health/read-probe.js';
import type { VotingAdmission } from './membership/admission.js';
import type { LoneFounder } from './directory/lone-founder.js';
import type { Participation } from './participation.js';
import type { RunState } from './run-state.js';
import type { LocalGroup } from './shards/local-group.js';
import type { SnapshotManager } from './snapshots/manager.js';

export interface ReadinessOptions {
  readonly me: ReplicaId;
  /** Whether the replica was not there from the beginning. */
  readonly hasJoined: boolean;
  /** The state through this slot is not on disk and must be fetched from a peer. */
  readonly missingThrough: Slot | undefined;
  readonly protectionGaps: ProtectionGaps;
  readonly state: Pick<KeyValueStateMachine, 'administration' | 'applied' | 'membership'>;
  readonly run: Pick<RunState, 'isSuspended'>;
  readonly participation: Participation;
  readonly engine: Pick<Engine, 'unavailableReason'>;
  readonly admission: Pick<VotingAdmission, 'unavailableReason'>;
  readonly loneFounder: Pick<LoneFounder, 'isListening'>;
  readonly firstRevision: Pick<FirstRevision, 'isPending' | 'awaitsSeats' | 'trouble'>;
  readonly readProbe: Pick<ReadProbe, 'trouble'>;
  readonly diskHealth: Pick<DiskHealth, 'isHanging' | 'trouble'>;
  readonly disks: Pick<MemberDisks, 'isFull'>;
  readonly snapshots: Pick<SnapshotManager, 'isFetching'>;
  readonly group: Pick<LocalGroup, 'absence'>;
}

/** Whether a replica can serve clients, and why not. */
export class Readiness {
  #hasState = false;

  constructor(private readonly options: ReadinessOptions) {}

  /** Whether requests to this replica can succeed now. Every signal of readiness reports this. */
  get serving(): boolean {
    return !this.options.firstRevision.isPending && this.#isUntroubled;
  }

  /** As `serving`, but also while a restored cluster waits for its other seats. */
  get admitsSeats(): boolean {
    return this.options.firstRevision.awaitsSeats ? this.#isUntroubled : this.serving;
  }

  get #isUntroubled(): boolean {
    return (
      this.options.participation.participates() && this.#readTrouble === '' && this.#accessTrouble === ''
    );
  }

  /** False while a new member, or one that has lost its state, has less than the cluster had then. */
  get hasState(): boolean {
    if (this.#hasState) return true;
    const { loneFounder, state, missingThrough, hasJoined, me } = this.options;
    this.#hasState =
      !loneFounder.isListening &&
      (state.applied ?? -1) >= (missingThrough ?? -1) &&
      (!hasJoined || hasRegistered(state.membership, me));
    return this.#hasState;
  }

  /** The most important problem, for the status; empty if there is none. */
  get trouble(): string {
    const { firstRevision } = this.options;
    return this.#accessTrouble || firstRevision.trouble || this.#unavailableReason() || this.#readTrouble;
  }

  /** Such a replica still votes. */
  get #accessTrouble(): string {
    return missingProtection(this.options.state.administration, this.options.protectionGaps);
  }

  /** A trial is closed to clients, so slow reads must not take the replica away from the import. */
  get #readTrouble(): string {
    const { isImporting, source } = this.options.state.administration;
    const isTrial = isImporting && source?.isMove === false;
    return isTrial ? '' : this.options.readProbe.trouble;
  }

  /** Why this replica does not fully participate; empty if it does. */
  #unavailableReason(): string {
    const { run, admission, loneFounder, diskHealth, disks, me, snapshots } = this.options;
    if (run.isSuspended) return admission.unavailableReason;
    if (loneFounder.isListening) return 'not voting yet: listening for members of an existing cluster';
    if (diskHealth.isHanging) return diskHealth.trouble;
    if (disks.isFull(me)) return 'the disk is full: writes are rejected until space is freed';
    if (snapshots.isFetching)
      return 'needs log entries that its peers have compacted, and fetches these or a snapshot from them';
    const { group, state, engine, participation } = this.options;
    const closed = group.absence ?? closureOf(state.administration);
    return engine.unavailableReason || admission.unavailableReason || participation.outage() || closed;
  }
}

/** Whether the command by which a replica joined was applied. It can have been removed since. */
const hasRegistered = ({ nextId, replicas }: Membership, me: ReplicaId): boolean =>
  me < nextId && !replicas.some(({ id, directory }) => id === me && directory === undefined);
