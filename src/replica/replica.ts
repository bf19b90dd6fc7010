/**
 * One replica: connects the engine, the key/value state, the data directory and the hello protocol. Clock, network and
 * disk are parameters, so the same code runs over gRPC and in the simulator.
 *
 * This file is what callers see. opening.ts reads the data directory, wiring.ts builds the parts, and life-cycle.ts starts and closes
 * them. participation.ts and readiness.ts judge the health.
 */
import type { ReplicaId } from '../replicated-log/ids.js';
import type { Membership } from '../replicated-log/membership.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import type { Listeners } from '../runtime/events.js';
import type { Administration, Login } from '../state/administration.js';
import type { HistoryName } from '../state/history-id.js';
import type { RequestLimits } from '../state/limits.js';
import type { VersionedStore } from '../state/mvcc/store.js';
import type { LeaseId } from '../state/mvcc/version.js';
import type { ReadView } from '../state/reads/read-view.js';
import type { SavedKeys } from '../state/snapshot/saved-keys.js';
import type { StateView } from '../state/snapshot/writer.js';
import type { Engine, RecoveredEngine } from './engine/engine.js';
import { LifeCycle } from './life-cycle.js';
import { requestLimitsOf } from './limits.js';
import { recoverFoundation } from './opening.js';
import type { ReplicaOptions } from './replica-options.js';
import type { BackendIdentity, ReadAllGroups, VotingBackend } from './service-backend.js';
import { backupChunks } from './shards/backup.js';
import { readyToSave } from './snapshots/provider.js';
import type { TransferChunk } from './snapshots/transfer.js';
import { replicaStatus, type ReplicaStatus } from './status.js';
import { wire, type Parts } from './wiring.js';

export class Replica<Opened extends Engine = Engine> {
  readonly engine: Opened;
  readonly registry: Parts['registry'];
  readonly sleep: Parts['sleep'];
  readonly frontend: Parts['frontend'];
  readonly queue: Parts['frontend']['queue'];
  readonly phase: Parts['phase'];
  readonly upgrade: Parts['upgrade'];
  readonly group: Parts['group'];
  readonly handover: Parts['handover'];
  readonly memoryPlan: Parts['memoryPlan'];
  readonly trail: Parts['trail'];
  readonly stateFile: Parts['snapshots']['keeper'];
  readonly diskHealth: Parts['diskHealth'];
  readonly readProbe: Parts['readProbe'];
  readonly helloProtocol: Parts['helloProtocol'];
  readonly pendingRenewals: Parts['pendingRenewals'];
  /** Serves snapshots to peers and to clients that save them. */
  readonly snapshotProvider: Parts['snapshots']['provider'];
  /** Changes the members for operators and for new replicas. */
  readonly memberOperations: Parts['membership']['operations'];
  /** Stops this replica after a fatal error. */
  readonly fail: (error: unknown) => void;
  readonly #parts: Parts;
  readonly #state: Parts['state'];
  readonly #lifeCycle: LifeCycle;

  /**
   * Recovers a replica from its data directory. The replica sends no messages before `start`.
   * @throws StorageDamage, DirectoryMismatch
   */
  static async open<Link extends object, Recovered extends RecoveredEngine, Opened extends Engine>(
    options: ReplicaOptions<Link, Recovered, Opened>,
  ): Promise<Replica<Opened>> {
    const replica = new Replica(wire(options, await recoverFoundation(options)));
    await replica.#lifeCycle.replay();
    return replica;
  }

  private constructor(parts: Parts<Opened>) {
    this.engine = parts.engine;
    this.registry = parts.registry;
    this.sleep = parts.sleep;
    this.frontend = parts.frontend;
    this.queue = parts.frontend.queue;
    this.phase = parts.phase;
    this.upgrade = parts.upgrade;
    this.group = parts.group;
    this.handover = parts.handover;
    this.memoryPlan = parts.memoryPlan;
    this.trail = parts.trail;
    this.stateFile = parts.snapshots.keeper;
    this.diskHealth = parts.diskHealth;
    this.readProbe = parts.readProbe;
    this.helloProtocol = parts.helloProtocol;
    this.pendingRenewals = parts.pendingRenewals;
    this.snapshotProvider = parts.snapshots.provider;
    this.memberOperations = parts.membership.operations;
    this.fail = parts.run.fail;
    this.#parts = parts;
    this.#state = parts.state;
    this.#lifeCycle = new LifeCycle(parts);
  }

  /** Starts the hello protocol. The replica votes once its peers have responded. */
  start(): void {
    this.#lifeCycle.start();
  }

  /** Resolves when former peers of a lone founder have had time to call (R27). @throws DirectoryMismatch if one has */
  listenForFormerPeers(): Promise<void> {
    return this.#parts.loneFounder.listen();
  }

  /** Requests in flight fail with an unknown outcome, queued ones as not executed. */
  close(): Promise<void> {
    return this.#lifeCycle.close();
  }

  /** Whether requests to this replica can succeed now. Every signal of readiness reports this. */
  get serving(): boolean {
    return this.#parts.readiness.serving;
  }

  /** See `Readiness`. */
  get admitsSeats(): boolean {
    return this.#parts.readiness.admitsSeats;
  }

  get hasLeader(): boolean {
    return this.#parts.participation.hasLeader();
  }

  get hasState(): boolean {
    return this.#parts.readiness.hasState;
  }

  get awaitsFounders(): boolean {
    return this.#parts.admission.awaitsFounders;
  }

  /** Unix time, which is right even if the clock of this machine alone is wrong. */
  get correctedTimeMs(): number {
    return this.#parts.majorityClock.correctedMs();
  }

  get voting(): this {
    return this;
  }

  get identity(): BackendIdentity {
    const { clusterId, me } = this.registry;
    return {
      clusterId,
      rootClusterId: this.group.sharding?.rootClusterId,
      replica: me,
      round: this.engine.leader?.ballot?.round ?? 1,
    };
  }

  get leaderAddress(): string | undefined {
    const leader = this.engine.leader?.replica;
    return leader === undefined || leader === this.registry.me
      ? undefined
      : this.registry.clientAddresses.get(leader);
  }

  /** The members, as far as this replica has applied the log. */
  get membership(): Membership {
    return this.#state.membership;
  }

  get membersHash(): number {
    return this.#parts.membership.addressesHash;
  }

  get electionTimeoutMs(): number {
    return this.#parts.settings.electionTimeoutMs;
  }

  get space(): VotingBackend['space'] {
    const members = this.registry.members.map(({ id }) => id);
    const fullDisks = members.filter((id) => this.#parts.disks.isFull(id));
    return { limits: this.#state.limits, members, fullDisks };
  }

  get requestLimits(): RequestLimits {
    return requestLimitsOf(this.#state, this.#parts.settings.proposedLimits);
  }

  get stateChanged(): Listeners<[]> {
    return this.#state.changed;
  }

  get loggedIn(): Listeners<[Login]> {
    return this.#state.loggedIn;
  }

  get versions(): VersionedStore {
    return this.#state.versions;
  }

  get administration(): Administration {
    return this.#state.administration;
  }

  get history(): HistoryName {
    return this.#state.history;
  }

  /** Digest of the current state, in hexadecimal. */
  get digest(): string {
    return Buffer.from(this.#state.digest()).toString('hex');
  }

  view(): ReadView {
    return this.#parts.view();
  }

  leaseRemainingMs(id: LeaseId): number | undefined {
    return this.#parts.leaseExpiry.remainingMs(id);
  }

  /** The state in chunks; includes every write that completed before this call. @throws LogError */
  async *save(signal: CancelSignal, readAll: ReadAllGroups | undefined): AsyncIterable<TransferChunk> {
    const keys = await this.keysToSave(signal, readAll);
    yield* keys ? backupChunks(keys, this.#parts.settings.clock) : this.snapshotProvider.chunks();
  }

  /** Returns undefined if the local state is that of the whole cluster. @throws LogError, CallError */
  async keysToSave(signal: CancelSignal, readAll: ReadAllGroups | undefined): Promise<SavedKeys | undefined> {
    await readyToSave(this.engine.log, this.#state, signal);
    return this.group.hasLanes ? readAll?.(signal) : undefined;
  }

  async stateToSave(signal: CancelSignal): Promise<StateView> {
    await readyToSave(this.engine.log, this.#state, signal);
    this.group.checkWhole();
    return this.#state.snapshot().view;
  }

  localStateToSave(): StateView | undefined {
    if (!this.snapshotProvider.hasUsableState) return undefined;
    this.group.checkWhole();
    this.#parts.settings.logger.warn(
      'snapshot-may-be-stale',
      'sending the local state as a snapshot, because no majority has confirmed it; it may lack acknowledged writes',
      { revision: this.versions.revision },
    );
    return this.#state.snapshot().view;
  }

  status(): ReplicaStatus {
    const { settings, engineName, readiness, divergenceDetector, majorityClock, requestAges } = this.#parts;
    return replicaStatus({
      registry: this.registry,
      state: this.#state,
      engine: engineName,
      leader: this.engine.leader,
      slowMembers: this.engine.slowMembers ?? [],
      log: this.engine.log,
      helloProtocol: this.helloProtocol,
      behindMs: (peer) => this.#behindMs(peer),
      holdsStateVersion: settings.holdStateVersion === true,
      stateVersionRisesInMs: this.phase.isOpen ? this.upgrade.remainingMs : undefined,
      serving: readiness.serving,
      inContact: this.registry.activeReplicas(this.helloProtocol.contactLimitMs),
      directory: settings.directory,
      agreedCheckpoint: divergenceDetector.agreed,
      digestChecks: { ...divergenceDetector.checks },
      unavailableReason:
        readiness.trouble || (settings.warning?.() ?? '') || majorityClock.trouble || requestAges.trouble,
    });
  }

  #behindMs(peer: ReplicaId): number {
    const run = this.helloProtocol.runOf(peer);
    if (run === undefined) return 0;
    const applied = this.helloProtocol.lastHello(peer)?.applied;
    return this.#parts.lagMeter.behindMs(applied, run.firstHelloMs, this.#parts.settings.clock.now());
  }
}
