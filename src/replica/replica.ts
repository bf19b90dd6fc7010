import type { MemoryPlan } from '../runtime/memory-plan.js';
import { closureOf, isClosed, type Login } from '../state/administration.js';
import { missingProtection } from '../state/protection.js';
import type { SavedKeys } from '../state/snapshot/saved-keys.js';
import type { StateView } from '../state/snapshot/writer.js';
import { isHeld } from '../state/messages/changeover.js';
import { encodeCommand } from '../state/parts/command.js';
import { utf8Of } from '../state/codec/write-decoder.js';
import type { HistoryName } from '../state/history-id.js';
import type { RequestLimits } from '../state/limits.js';
import type { LeaseCommand } from '../state/operation.js';
import type { KeyValueStateMachine } from '../state/machine.js';
import { readBytes } from '../state/mvcc/work.js';
import { ReadView } from '../state/reads/read-view.js';
import { MemoryBudget } from '../state/reads/request-memory.js';
import { WaitingResponses } from '../state/reads/waiting-responses.js';
import { keepResponseHistory, type ResponseHistory } from '../state/reads/response-history.js';
import type { VersionedStore } from '../state/mvcc/store.js';
import type { LeaseId } from '../state/mvcc/version.js';
import type { ReplicaId, Slot } from '../replicated-log/ids.js';
import { isSettled, majorityOfVoters, type Membership } from '../replicated-log/membership.js';
import type { PeerRegistry } from '../replicated-log/peer-registry.js';
import { VoteGuard } from '../replicated-log/vote-guard.js';
import { shareable } from '../runtime/abort.js';
import { ignore } from '../runtime/logger.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import type { Listeners } from '../runtime/events.js';
import type { Trail } from '../trail/trail.js';
import { divergedError, recoverReplica } from './directory/recovery.js';
import { DiskHealth } from './health/disk-health.js';
import { DivergenceDetector, type CheckpointMismatch } from './health/divergence.js';
import type { Engine, EngineName, EngineOptions, RecoveredEngine } from './engine/engine.js';
import { KeyValueFrontend } from './requests/frontend.js';
import { FirstRevision } from './requests/first-revision.js';
import { Handover } from './engine/handover.js';
import { LeaseExpiry } from './leases/expiry.js';
import { maintainLimits, requestLimitsOf } from './limits.js';
import { RemovedFromCluster, VotingAdmission } from './membership/admission.js';
import { HelloProtocol, type Hello } from './membership/handshake.js';
import { linksToMembers } from './membership/links.js';
import { checkFounding, LoneFounder } from './directory/lone-founder.js';
import { engineJournal, MembershipStore } from './directory/membership-store.js';
import { MembershipManager } from './membership/manager.js';
import type { MemberOperations } from './membership/operations.js';
import { initialStateVersionOf, maximumStateVersionOf, ownHello } from './membership/own-hello.js';
import { isReserved } from './membership/reservations.js';
import { raiseStateVersion } from './membership/state-version.js';
import { memoryPlanOf, newState, newTrail, registryOf } from './opening.js';
import { PendingRenewals } from './leases/pending-renewals.js';
import { actingReplica, precedenceOf } from './engine/precedence.js';
import { countNewQuotas } from './quota-counting.js';
import { LagMeter } from './health/lag.js';
import { ReadProbe } from './health/read-probe.js';
import type { CommonLink, ReplicaOptions, ReplicaSettings } from './replica-options.js';
import type { RequestQueue } from './queue/request-queue.js';
import type { BackendIdentity, Space } from './service-backend.js';
import { backupChunks } from './shards/backup.js';
import { LocalGroup } from './shards/local-group.js';
import { maxOverrun } from './snapshots/compactor.js';
import { SnapshotManager } from './snapshots/manager.js';
import { RequestAges } from './requests/request-ages.js';
import { keptRequestLimitsOf } from '../state/machine-options.js';
import { readyToSave, type SnapshotProvider } from './snapshots/provider.js';
import type { TransferChunk } from './snapshots/transfer.js';
import { replicaStatus, type ReplicaStatus } from './status.js';

/** Engine options that refer to the replica itself. */
type EngineHooks = Pick<
  EngineOptions<never, never>,
  'voteGuard' | 'disk' | 'onSnapshotRequired' | 'trace' | 'isTraced' | 'fatal'
>;

interface ReplicaParts<Opened extends Engine> {
  readonly settings: ReplicaSettings;
  readonly engineName: EngineName;
  readonly openEngine: (hooks: EngineHooks) => Opened;
  readonly registry: PeerRegistry;
  readonly links: ReadonlyMap<ReplicaId, CommonLink>;
  readonly state: KeyValueStateMachine;
  readonly divergenceDetector: DivergenceDetector;
  readonly missingThrough: Slot | undefined;
  readonly trail: Trail | undefined;
}

/**
 * One replica: connects the engine, the key/value state, the data directory and the hello protocol. Clock, network and
 * disk are parameters, so the same code runs over gRPC and in the simulator.
 */
export class Replica<Opened extends Engine = Engine> {
  readonly registry: PeerRegistry;
  readonly engine: Opened;
  readonly helloProtocol: HelloProtocol;
  readonly frontend: KeyValueFrontend;
  readonly pendingRenewals: PendingRenewals;
  readonly handover: Handover;
  readonly group: LocalGroup;
  readonly diskHealth: DiskHealth;
  readonly memoryPlan: MemoryPlan;
  readonly loneFounder: LoneFounder;
  readonly readProbe: ReadProbe;
  readonly trail: Trail | undefined;
  /** A problem for the status that does not keep the replica from serving; empty if there is none. */
  warning = (): string => '';
  readonly #settings: ReplicaSettings;
  readonly #engineName: EngineName;
  readonly #state: KeyValueStateMachine;
  readonly #voteGuard = new VoteGuard();
  readonly #divergenceDetector: DivergenceDetector;
  readonly #lagMeter = new LagMeter();
  readonly #admission: VotingAdmission;
  readonly #snapshots: SnapshotManager;
  readonly #leaseExpiry: LeaseExpiry;
  readonly #firstRevision: FirstRevision;
  readonly #membership: MembershipManager;
  readonly #closing = new AbortController();
  readonly #missingThrough: Slot | undefined;
  readonly #requestBudget: MemoryBudget;
  readonly #waitingResponses: WaitingResponses;
  readonly #responseHistory: () => ResponseHistory | undefined;
  #isSuspended = false;
  #hasState = false;
  #isRemoved = false;
  /** Informs the peers of a divergence, because this replica exits before anyone can ask it. */
  #lastHellos: Promise<void> | undefined;

  /**
   * Recovers a replica from its data directory. The replica sends no messages before `start`.
   * @throws StorageDamage, DirectoryMismatch
   */
  static async open<Link extends object, Recovered extends RecoveredEngine, Opened extends Engine>(
    options: ReplicaOptions<Link, Recovered, Opened>,
  ): Promise<Replica<Opened>> {
    const { engine, directory, rebuild, knownMembers = options.members, clock } = options;
    if (directory?.founding !== undefined) await checkFounding(options);
    const divergenceDetector = new DivergenceDetector({
      me: options.me,
      epochs: {
        get current() {
          return registry.epochs.current;
        },
      },
      onMismatch: (mismatch) => replica.#onMismatch(mismatch),
    });
    const trail = newTrail(options);
    const state = newState(options, divergenceDetector, trail);
    // No request runs yet, so a snapshot can use their memory.
    const largeSnapshots = { limitBytes: memoryPlanOf(options).bytesFor('largeRequests'), clock };
    const recoveryOptions = { ...options, state, memberCount: knownMembers.length, largeSnapshots };
    const recovery = directory && (await recoverReplica(engine, { ...recoveryOptions, directory }));
    const registry = registryOf(options, state);
    const links = linksToMembers(registry, (peer) => options.link(peer, registry));
    const replica = new Replica<Opened>({
      settings: options,
      engineName: engine.name,
      openEngine: (hooks) =>
        engine.open({
          registry,
          links,
          journal: engineJournal(directory),
          recovered: recovery?.recovered,
          loadedThrough: recovery?.loadedThrough,
          stateMachine: state,
          mayReportVotes: () => state.version.reportsVotes && isSettled(state.membership),
          clock: options.clock,
          random: options.random,
          roundTimeoutMs: options.roundTimeoutMs,
          electionTimeoutMs: options.electionTimeoutMs,
          statelessLogBytes: maxOverrun * options.logLimits.bytes,
          observer: options.observer,
          sliceLimits: options.sliceLimits,
          batchTime: () => (state.version.namesAuthors ? options.unixTimeMs?.() : undefined),
          ...hooks,
        }),
      registry,
      links,
      state,
      divergenceDetector,
      missingThrough: recovery?.recovered.missingThrough,
      trail,
    });
    if (directory !== undefined) directory.recovered = { ...directory.recovered, records: [] };
    if (trail !== undefined) await trail.open();
    await replica.engine.replay();
    if (rebuild && recovery?.recovered.missingThrough === undefined) await directory?.quarantine.clear();
    return replica;
  }

  private constructor(parts: ReplicaParts<Opened>) {
    const { settings, registry, links, state, divergenceDetector, missingThrough } = parts;
    const { clock, directory } = settings;
    this.#settings = settings;
    this.#engineName = parts.engineName;
    this.#state = state;
    this.trail = parts.trail;
    this.#missingThrough = missingThrough;
    this.#responseHistory = keepResponseHistory(state, clock);
    const memoryPlan = memoryPlanOf(settings);
    this.memoryPlan = memoryPlan;
    this.#requestBudget = new MemoryBudget(
      memoryPlan.bytesFor('largeRequests'),
      clock,
      memoryPlan.bytesFor('pages'),
    );
    this.#waitingResponses = new WaitingResponses(memoryPlan.bytesFor('waitingResponses'), clock, state);
    this.#divergenceDetector = divergenceDetector;
    this.registry = registry;
    const membershipStore = directory && new MembershipStore(directory, registry);
    this.diskHealth = new DiskHealth(settings, registry, memoryPlan);
    this.engine = parts.openEngine({
      disk: this.diskHealth,
      voteGuard: this.#voteGuard,
      onSnapshotRequired: (peer, firstSlot) => this.#snapshots.onSnapshotRequired(peer, firstSlot),
      trace: this.#trace,
      isTraced: this.#settings.trace !== undefined || this.#settings.logger.debug !== ignore,
      fatal: this.fail,
    });
    this.handover = new Handover(registry.me, this.engine, clock);
    const [{ log }, closing] = [this.engine, shareable(this.#closing.signal)];
    const shared = { registry, links, state, divergenceDetector, log };
    const turns = { precedence: this.#precedence, isServing: () => this.#participates, clock };
    this.readProbe = new ReadProbe({
      // A replica that redirects all reads has no barrier. It must count as serving, or a rolling upgrade would wait for it forever.
      readBarrier: (signal) => (this.engine.redirectsClients ? Promise.resolve() : log.readBarrier(signal)),
      isDue: () => this.#participates,
      electionTimeoutMs: settings.electionTimeoutMs,
      clock,
      closing,
    });
    this.group = new LocalGroup({
      ...shared,
      settings,
      memoryPlan,
      closing,
      leader: () => actingReplica(this),
    });
    this.#firstRevision = new FirstRevision(state, log, settings);
    this.frontend = new KeyValueFrontend({
      firstRevision: this.#firstRevision,
      requestAges: new RequestAges({
        state,
        log,
        clock,
        closing,
        limits: keptRequestLimitsOf(settings),
        unixTimeMs: settings.unixTimeMs ?? (() => 0),
        canPropose: () => this.#participates && (this.engine.leader?.replica ?? registry.me) === registry.me,
      }),
      parameters: settings.sessionParameters,
      numbersBatches: () => state.version.numbersBatches,
      reads: () => settings.reads,
      view: () => this.view(),
      state,
      quotas: {
        table: () => state.administration.quotas,
        writtenBytes: (prefix) => state.meter.activityOf(prefix).writtenBytes,
        valueBytes: (key) => readBytes('', state.versions.get(key), true),
      },
      memoryPlan,
      leader: () => this.engine.leader?.replica,
      hasLeader: () => this.hasLeader,
      isWithdrawn: () => this.diskHealth.isWithdrawn,
      isLeaving: () => this.#membership.isLeaving,
      read: (operation) => state.get(operation),
      prefetch: ({ key }) =>
        state.versions.backend.table && state.versions.backend.prefetch(utf8Of(key).text),
      absence: () => this.group.absence,
      clusterId: () => registry.clusterId,
      ...{ log, clock, random: settings.random, closing: this.#closing.signal },
    });
    this.pendingRenewals = new PendingRenewals({
      registry,
      links,
      isPending: (id) => this.frontend.isRenewalPending(id),
      contactLimitMs: () => this.helloProtocol.contactLimitMs,
    });
    this.#leaseExpiry = new LeaseExpiry({
      findRenewals: (ids) => this.pendingRenewals.find(ids),
      versions: () => state.versions,
      stateChanged: state.changed,
      isHeld: (lease) =>
        this.#firstRevision.isPending ||
        isClosed(state.administration) ||
        isHeld(state.administration, lease),
      propose: (command: LeaseCommand) => log.propose(encodeCommand(command), closing),
      ...{ ...turns, log, random: settings.random },
    });
    this.#membership = new MembershipManager({
      ...{ ...shared, ...turns, settings },
      ...{ engine: this.#engineName, initialStateVersion: initialStateVersionOf(settings) },
      ...{ closing: this.#closing.signal, onRemoved: this.fail },
      isRemoved: () => this.#isRemoved,
      cannotWrite: (id) => this.cannotWrite(id),
      unreachableReason: (id) => this.helloProtocol.unreachableReason(id),
    });
    this.#snapshots = new SnapshotManager({
      ...{ ...settings, ...shared },
      storage: membershipStore?.compactorStorage(() => this.engine.liveRecords()),
      limits: settings.logLimits,
      syncTrail: () => this.trail?.sync(),
      missingThrough,
      diskHealth: this.diskHealth,
      peerTimeoutMs: 2 * settings.helloIntervalMs,
      onFailure: this.fail,
    });
    const isConfirmed = hasJoined(settings) || membershipStore?.isConfirmed === true;
    this.loneFounder = new LoneFounder({
      settings,
      registry,
      hasVoted: isConfirmed,
      closing,
      onFailure: this.fail,
    });
    this.#admission = new VotingAdmission({
      registry,
      voteGuard: this.#voteGuard,
      isConfirmed,
      recoveredLsn: directory?.recovered.lastLsn ?? 0,
      expectsRemoval: () => this.memberOperations.expectsRemoval,
      isRestored: settings.directory?.founding === 'restored',
      isReserved: (peer) => isReserved(state.membership, peer),
      recordConfirmation: async () => {
        if (this.loneFounder.isListening) await this.loneFounder.listen();
        return membershipStore?.recordConfirmation();
      },
      onSuspended: this.#suspend,
      onFailure: this.fail,
    });
    this.helloProtocol = new HelloProtocol({
      ...{ registry, links, clock },
      intervalMs: settings.helloIntervalMs,
      ownHello: () => this.#ownHello(),
      recordPeer: async (peer, incarnation) => membershipStore?.recordPeer(peer, incarnation),
      onHello: (peer, hello, askedMs) => this.#onHello(peer, hello, askedMs),
      onFormerPeer: (peer) => this.loneFounder.onFormerPeer(peer),
      onOutcome: (peer, outcome) => this.#admission.onHelloOutcome(peer, outcome, hasJoined(settings)),
    });
  }

  readonly #trace = (event: string, details: Record<string, unknown>): void => {
    this.#settings.trace?.(event);
    this.#settings.logger.debug(event, event, details);
  };

  /** Starts the hello protocol. The replica votes once its peers have responded. */
  start(): void {
    this.#admission.start();
    this.helloProtocol.start();
    this.engine.start();
    this.#snapshots.start();
    this.#leaseExpiry.start();
    this.#membership.start();
    void this.#firstRevision.run(() => this.#participates, this.#closing.signal);
    void this.diskHealth.watch(this.helloProtocol, this.#closing.signal);
    void raiseStateVersion({
      ...this.#settings,
      current: () => this.#state.stateVersion,
      maximum: maximumStateVersionOf(this.#settings, this.#state),
      registry: this.registry,
      helloProtocol: this.helloProtocol,
      log: this.engine.log,
      intervalMs: this.#settings.helloIntervalMs,
      closing: this.#closing.signal,
    });
    countNewQuotas({
      settings: this.#settings,
      state: this.#state,
      log: this.engine.log,
      isActing: () => actingReplica(this) === this.registry.me,
      closing: this.#closing.signal,
    });
    void maintainLimits({
      ...{ settings: this.#settings, state: this.#state, registry: this.registry, log: this.engine.log },
      ...{ isServing: () => this.#participates, precedence: this.#precedence },
      ...{ helloProtocol: this.helloProtocol, closing: this.#closing.signal },
    });
  }

  get queue(): RequestQueue {
    return this.frontend.queue;
  }

  get space(): Space {
    const members = this.registry.members.map(({ id }) => id);
    return { limits: this.#state.limits, members, fullDisks: members.filter((id) => this.#isDiskFull(id)) };
  }

  get requestLimits(): RequestLimits {
    return requestLimitsOf(this.#state, this.#settings.proposedLimits);
  }

  get membersHash(): number {
    return this.#membership.addressesHash;
  }

  /** Changes the members for operators and for new replicas. */
  get memberOperations(): MemberOperations {
    return this.#membership.operations;
  }

  /** The members, as far as this replica has applied the log. */
  get membership(): Membership {
    return this.#state.membership;
  }

  get leaderAddress(): string | undefined {
    const leader = this.engine.leader?.replica;
    return leader === undefined || leader === this.registry.me
      ? undefined
      : this.registry.clientAddresses.get(leader);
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

  get hasLeader(): boolean {
    if (this.diskHealth.isWithdrawn) return false;
    return this.engine.isReady && this.registry.hasActiveMajority(this.helloProtocol.contactLimitMs);
  }

  get hasState(): boolean {
    return (this.#hasState ||=
      !this.loneFounder.isListening &&
      (this.#state.applied ?? -1) >= (this.#missingThrough ?? -1) &&
      (!hasJoined(this.#settings) || hasRegistered(this.#state.membership, this.registry.me)));
  }

  get electionTimeoutMs(): number {
    return this.#settings.electionTimeoutMs;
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

  get administration(): ReadView['administration'] {
    return this.#state.administration;
  }

  get history(): HistoryName {
    return this.#state.history;
  }

  view(): ReadView {
    return new ReadView(
      this.#state,
      this.#settings.clock,
      this.#requestBudget,
      this.#responseHistory(),
      this.#waitingResponses,
    );
  }

  leaseRemainingMs(id: LeaseId): number | undefined {
    return this.#leaseExpiry.remainingMs(id);
  }

  /** The state in chunks; includes every write that completed before this call. @throws LogError */
  async *save(signal: CancelSignal): AsyncIterable<TransferChunk> {
    const keys = await this.keysToSave(signal);
    yield* keys ? backupChunks(keys, this.#settings.clock) : this.snapshotProvider.chunks();
  }

  /** Returns undefined if the local state is that of the whole cluster. @throws LogError, CallError */
  async keysToSave(signal: CancelSignal): Promise<SavedKeys | undefined> {
    await readyToSave(this.engine.log, this.#state, signal);
    return this.group.hasLanes ? this.group.readAll?.(signal) : undefined;
  }

  async stateToSave(signal: CancelSignal): Promise<StateView> {
    await readyToSave(this.engine.log, this.#state, signal);
    this.group.checkWhole();
    return this.#state.snapshot().view;
  }

  localStateToSave(): StateView | undefined {
    if (!this.snapshotProvider.hasUsableState) return undefined;
    this.group.checkWhole();
    this.#settings.logger.warn(
      'snapshot-may-be-stale',
      'sending the local state as a snapshot, because no majority has confirmed it; it may lack acknowledged writes',
      { revision: this.versions.revision },
    );
    return this.#state.snapshot().view;
  }

  get stateFile(): SnapshotManager['keeper'] {
    return this.#snapshots.keeper;
  }

  /** Serves snapshots to peers and to clients that save them. */
  get snapshotProvider(): SnapshotProvider {
    return this.#snapshots.provider;
  }

  /** Whether requests to this replica can succeed now. Every signal of readiness reports this. */
  get serving(): boolean {
    return (
      this.#participates &&
      !this.#firstRevision.isPending &&
      this.#readTrouble === '' &&
      this.#accessTrouble === ''
    );
  }

  /** Such a replica still votes. */
  get #accessTrouble(): string {
    return missingProtection(this.#state.administration, this.#settings);
  }

  /** A trial is closed to clients, so slow reads must not take the replica away from the import. */
  get #readTrouble(): string {
    const { isImporting, source } = this.#state.administration;
    const isTrial = isImporting && source?.isMove === false;
    return isTrial ? '' : this.readProbe.trouble;
  }

  /** Whether this replica takes part in a cluster that can execute requests. Its own duties need no more, and go on if reads are slow. */
  get #participates(): boolean {
    if (this.#closing.signal.aborted || this.#isSuspended) return false;
    if (this.diskHealth.isHanging) return false;
    return this.#voteGuard.canVote && this.#outage() === '';
  }

  get awaitsFounders(): boolean {
    return this.#admission.awaitsFounders;
  }

  /** Digest of the current state, in hexadecimal. */
  get digest(): string {
    return Buffer.from(this.#state.digest()).toString('hex');
  }

  status(): ReplicaStatus {
    return replicaStatus({
      registry: this.registry,
      state: this.#state,
      engine: this.#engineName,
      leader: this.engine.leader,
      slowMembers: this.engine.slowMembers ?? [],
      log: this.engine.log,
      helloProtocol: this.helloProtocol,
      behindMs: (peer) => this.#behindMs(peer),
      holdsStateVersion: this.#settings.holdStateVersion === true,
      serving: this.serving,
      inContact: this.registry.activeReplicas(this.helloProtocol.contactLimitMs),
      directory: this.#settings.directory,
      agreedCheckpoint: this.#divergenceDetector.agreed,
      digestChecks: { ...this.#divergenceDetector.checks },
      unavailableReason:
        this.#accessTrouble ||
        this.#firstRevision.trouble ||
        this.#unavailableReason() ||
        this.#readTrouble ||
        this.warning(),
    });
  }

  /**
   * Ends agreement and storage, but not the hello protocol: a peer says that votes were lost, and this replica asks again whether
   * that is true.
   */
  readonly #suspend = (error: Error): void => {
    this.#isSuspended = true;
    this.#settings.logger.error('replica-suspended', 'not participating: votes may have been lost', {
      error: String(error),
    });
    void this.#snapshots.close();
    void this.engine.log.close();
  };

  /** Stops this replica after a fatal error. */
  readonly fail = (error: unknown): void => {
    if (this.#closing.signal.aborted) return;
    this.#isRemoved = error instanceof RemovedFromCluster;
    this.#settings.logger.error('replica-stopped', 'stopping: continuing could corrupt state', {
      error: String(error),
    });
    this.close().catch(() => undefined);
    this.#settings.onFailure(error);
  };

  /** Requests in flight fail with an unknown outcome, queued ones as not executed. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#leaseExpiry.close();
    this.#membership.close();
    this.helloProtocol.close();
    const snapshotsClosed = this.#snapshots.close();
    await this.engine.log.close();
    await this.#settings.directory?.log.close();
    await snapshotsClosed;
    if (this.trail !== undefined) await this.trail.close();
    await this.#settings.directory?.stateFiles.close();
    if (this.#lastHellos !== undefined) await this.#lastHellos;
  }

  /** Why this replica does not fully participate; empty if it does. */
  #unavailableReason(): string {
    const { directory } = this.#settings;
    if (this.#isSuspended) return this.#admission.unavailableReason;
    if (this.loneFounder.isListening) return 'not voting yet: listening for members of an existing cluster';
    if (this.diskHealth.isHanging) return this.diskHealth.trouble;
    if (directory?.log.hasSpace === false)
      return 'the disk is full: writes are rejected until space is freed';
    if (this.#snapshots.isFetching)
      return 'needs log entries that its peers have compacted, and fetches these or a snapshot from them';
    const closed = this.group.absence ?? closureOf(this.#state.administration);
    return this.engine.unavailableReason || this.#admission.unavailableReason || this.#outage() || closed;
  }

  /** Why the cluster cannot execute requests, as far as this replica can see; empty if it can. */
  #outage(): string {
    const { registry } = this;
    const { exclusion } = this.group;
    if (exclusion !== undefined) return exclusion;
    if (!registry.hasActiveMajority(this.helloProtocol.contactLimitMs))
      return 'no contact with a majority of the replicas';
    if (!this.engine.isReady) return 'no leader that can commit';
    const epoch = registry.epochs.current;
    let writable = 0;
    for (const { id } of registry.members)
      if (epoch.voters.includes(id) && !this.cannotWrite(id)) writable += 1;
    if (writable >= majorityOfVoters(epoch)) return '';
    const condition = epoch.voters.some((id) => this.#isDiskHanging(id)) ? 'hang or are full' : 'are full';
    return `the disks of a majority of the replicas ${condition}`;
  }

  /** Whether the disk of a member is full or hangs. */
  cannotWrite(id: ReplicaId): boolean {
    return this.#isDiskFull(id) || this.#isDiskHanging(id);
  }

  #isDiskHanging(id: ReplicaId): boolean {
    const disk = id === this.registry.me ? this.diskHealth : this.helloProtocol.lastHello(id)?.disk;
    return disk?.isHanging === true;
  }

  #isDiskFull(id: ReplicaId): boolean {
    return id === this.registry.me
      ? this.#settings.directory?.log.hasSpace === false
      : this.helloProtocol.lastHello(id)?.isDiskFull === true;
  }

  #behindMs(peer: ReplicaId): number {
    const run = this.helloProtocol.runOf(peer);
    if (run === undefined) return 0;
    const applied = this.helloProtocol.lastHello(peer)?.applied;
    return this.#lagMeter.behindMs(applied, run.firstHelloMs, this.#settings.clock.now());
  }

  readonly #precedence = (): number => precedenceOf(this.registry, this.engine);

  #onHello(peer: ReplicaId, hello: Hello, askedMs: number | undefined): void {
    this.#lagMeter.record(this.engine.log.applied, this.#settings.clock.now());
    this.#leaseExpiry.onReport(peer, hello.leases, askedMs);
    this.#membership.onHello(peer, hello);
    if (hello.lastSlot !== undefined) this.engine.log.catchUpWith(peer, hello.lastSlot);
    this.#snapshots.onHello(peer, hello);
    this.handover.onHello(peer, hello.handover);
  }

  #onMismatch({ kind, slot }: CheckpointMismatch): void {
    const { logger, directory } = this.#settings;
    if (kind === 'no-majority') {
      logger.error('divergence-undecided', 'replicas have different states and no majority agrees on one', {
        slot,
      });
      return;
    }
    logger.error('state-diverged', 'state differs from that of a majority', { slot });
    // A checkpoint can be reached in the middle of applying a slot, when no Hello must be created.
    this.#lastHellos = Promise.resolve().then(() => this.helloProtocol.announce());
    Promise.resolve(directory?.quarantine.set(slot)).then(
      () => this.fail(divergedError(slot)),
      (error: unknown) => this.fail(error),
    );
  }

  #ownHello(): Hello {
    return ownHello(this.#settings, this.registry, this.#state, this.engine.log, {
      engine: this.#engineName,
      checkpoint: this.#divergenceDetector.latest,
      hasDiverged: this.#divergenceDetector.hasDiverged,
      lostVoters: this.#membership.lostVoters,
      handover: this.handover.request,
      disk: this.diskHealth.report,
      leases: this.#leaseExpiry.report(),
    });
  }
}

/** Whether the command by which a replica joined was applied. It can have been removed since. */
const hasRegistered = ({ nextId, replicas }: Membership, me: ReplicaId): boolean =>
  me < nextId && !replicas.some(({ id, directory }) => id === me && directory === undefined);

/** Whether the replica was not there from the beginning. The log has given its id to its directory then, and to no other one (R19). */
const hasJoined = ({ members, me }: ReplicaSettings): boolean => !members.some(({ id }) => id === me);
