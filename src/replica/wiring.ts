/**
 * Builds the parts of a replica, each from parts that exist already. A part that must call a later one emits an event instead.
 *
 * One cycle is real: most parts read the Hellos of the peers, and this replica's Hello reports on these parts. The hello protocol is
 * therefore built early, and receives the finished parts through its callbacks. No message arrives before `wire` has returned.
 *
 * Parts listen to `state.changed` in the order of their construction.
 */
import type { ReplicaId, Slot } from '../replicated-log/ids.js';
import { isSettled } from '../replicated-log/membership.js';
import { VoteGuard } from '../replicated-log/vote-guard.js';
import { shareable } from '../runtime/abort.js';
import { Listeners } from '../runtime/events.js';
import { ignore } from '../runtime/logger.js';
import { Sleep } from '../runtime/sleep.js';
import { isClosed } from '../state/administration.js';
import { encodeCommand } from '../state/parts/command.js';
import { utf8Of } from '../state/codec/write-decoder.js';
import { isHeld } from '../state/messages/changeover.js';
import { keptRequestLimitsOf } from '../state/machine-options.js';
import { readBytes } from '../state/mvcc/work.js';
import { ReadView } from '../state/reads/read-view.js';
import { MemoryBudget } from '../state/reads/request-memory.js';
import { keepResponseHistory } from '../state/reads/response-history.js';
import { WaitingResponses } from '../state/reads/waiting-responses.js';
import { stateVersions } from '../state/versions.js';
import type { Engine, EngineName, RecoveredEngine } from './engine/engine.js';
import { Handover } from './engine/handover.js';
import { actingReplica, precedenceOf } from './engine/precedence.js';
import { FirstRevision } from './requests/first-revision.js';
import { DiskHealth } from './health/disk-health.js';
import { LagMeter } from './health/lag.js';
import { MemberDisks } from './health/member-disks.js';
import { ReadProbe } from './health/read-probe.js';
import { LeaseExpiry } from './leases/expiry.js';
import { PendingRenewals } from './leases/pending-renewals.js';
import { VotingAdmission } from './membership/admission.js';
import { ClosedPhase } from './membership/closed-phase.js';
import { HelloProtocol, type Hello } from './membership/handshake.js';
import { LoneFounder } from './directory/lone-founder.js';
import { MembershipManager } from './membership/manager.js';
import { engineJournal, MembershipStore } from './directory/membership-store.js';
import { initialStateVersionOf, ownHello } from './membership/own-hello.js';
import { isReserved } from './membership/reservations.js';
import { defaultUpgradeWaitMs, Upgrade } from './membership/state-version.js';
import type { Foundation } from './opening.js';
import { Participation } from './participation.js';
import { Readiness } from './readiness.js';
import type { ReplicaOptions, ReplicaSettings } from './replica-options.js';
import { KeyValueFrontend } from './requests/frontend.js';
import { MajorityClock } from './majority-clock.js';
import { isForming } from './membership/seats.js';
import { RequestAges } from './requests/request-ages.js';
import { RunState } from './run-state.js';
import { LocalGroup } from './shards/local-group.js';
import { maxOverrun } from './snapshots/compactor.js';
import { SnapshotManager } from './snapshots/manager.js';

/** The engine, and what it needs. */
interface Agreement<Opened extends Engine = Engine> extends Foundation {
  readonly settings: ReplicaSettings;
  readonly engineName: EngineName;
  readonly run: RunState;
  readonly sleep: Sleep;
  readonly view: () => ReadView;
  readonly membershipStore: MembershipStore | undefined;
  readonly diskHealth: DiskHealth;
  readonly voteGuard: VoteGuard;
  /** Emits when the engine needs slots that a peer has compacted. */
  readonly snapshotRequired: Listeners<[peer: ReplicaId, firstSlot: Slot]>;
  readonly engine: Opened;
}

/** Adds what the replica knows of the others. The remaining parts are built on this. */
interface Core<Opened extends Engine = Engine> extends Agreement<Opened> {
  readonly helloProtocol: HelloProtocol;
  readonly phase: ClosedPhase;
  readonly disks: MemberDisks;
  /** See `actingReplica`. */
  readonly acting: () => ReplicaId | undefined;
  /** See `precedenceOf`. */
  readonly precedence: () => number;
  readonly group: LocalGroup;
  readonly participation: Participation;
  readonly majorityClock: MajorityClock;
  readonly firstRevision: FirstRevision;
}

export interface Parts<Opened extends Engine = Engine> extends Core<Opened> {
  readonly membership: MembershipManager;
  readonly requestAges: RequestAges;
  readonly frontend: KeyValueFrontend;
  readonly pendingRenewals: PendingRenewals;
  readonly leaseExpiry: LeaseExpiry;
  readonly snapshots: SnapshotManager;
  readonly loneFounder: LoneFounder;
  readonly admission: VotingAdmission;
  readonly handover: Handover;
  readonly upgrade: Upgrade;
  readonly lagMeter: LagMeter;
  readonly readProbe: ReadProbe;
  readonly readiness: Readiness;
}

export function wire<Link extends object, Recovered extends RecoveredEngine, Opened extends Engine>(
  options: ReplicaOptions<Link, Recovered, Opened>,
  foundation: Foundation<Link, Recovered>,
): Parts<Opened> {
  const agreement = wireAgreement(options, foundation);
  const { registry, links, membershipStore } = agreement;
  const helloProtocol = new HelloProtocol({
    registry,
    links,
    clock: options.clock,
    intervalMs: options.helloIntervalMs,
    sleep: agreement.sleep,
    recordPeer: async (peer, incarnation) => membershipStore?.recordPeer(peer, incarnation),
    ownHello: () => helloOf(parts),
    standingOf: (peer, hello) => parts.phase.standingOf(peer, hello),
    onHello: (peer, hello, askedMs) => deliverHello(parts, peer, hello, askedMs),
    onFormerPeer: (peer) => parts.loneFounder.onFormerPeer(peer),
    onOutcome: (peer, outcome) => parts.admission.onHelloOutcome(peer, outcome, hasJoined(options)),
  });
  const parts: Parts<Opened> = wireServices(wireCore(agreement, helloProtocol));
  return parts;
}

function wireAgreement<Link extends object, Recovered extends RecoveredEngine, Opened extends Engine>(
  settings: ReplicaOptions<Link, Recovered, Opened>,
  foundation: Foundation<Link, Recovered>,
): Agreement<Opened> {
  const { directory, logger } = settings;
  const { state, registry, links, recovered, loadedThrough, memoryPlan } = foundation;
  const run = new RunState(logger, (error) => settings.onFailure(error));
  const view = viewsOf(foundation, settings);
  const membershipStore = directory && new MembershipStore(directory, registry);
  const diskQueueBytes = settings.overrides?.diskQueueBytes ?? memoryPlan.bytesFor('diskQueue');
  const diskHealth = new DiskHealth(settings, registry, diskQueueBytes);
  const voteGuard = new VoteGuard();
  const sleep = settings.sleep ?? new Sleep(settings.clock);
  const snapshotRequired = new Listeners<[ReplicaId, Slot]>();
  const engine = settings.engine.open({
    registry,
    links,
    journal: engineJournal(directory),
    recovered,
    loadedThrough,
    stateMachine: state,
    mayReportVotes: () => state.version.reportsVotes && isSettled(state.membership),
    mayClaimSlots: () => state.version.ownsSlots,
    maySubmit: () => state.version.submitsBatches,
    clock: settings.clock,
    sleep,
    random: settings.random,
    roundTimeoutMs: settings.roundTimeoutMs,
    electionTimeoutMs: settings.electionTimeoutMs,
    statelessLogBytes: maxOverrun * settings.logLimits.bytes,
    observer: settings.observer,
    sliceLimits: settings.overrides?.sliceLimits,
    batchTime: () => (state.version.namesAuthors ? settings.unixTimeMs?.() : undefined),
    disk: diskHealth,
    voteGuard,
    onSnapshotRequired: (peer, firstSlot) => snapshotRequired.emit(peer, firstSlot),
    trace: (event, details) => {
      settings.trace?.(event);
      logger.debug(event, event, details);
    },
    isTraced: settings.trace !== undefined || logger.debug !== ignore,
    fatal: run.fail,
  });
  const engineName = settings.engine.name;
  return {
    ...foundation,
    settings,
    engineName,
    run,
    sleep,
    view,
    membershipStore,
    diskHealth,
    voteGuard,
    snapshotRequired,
    engine,
  };
}

function wireCore<Opened extends Engine>(
  agreement: Agreement<Opened>,
  helloProtocol: HelloProtocol,
): Core<Opened> {
  const { settings, run, state, registry, engine, voteGuard, diskHealth } = agreement;
  const { log } = engine;
  const ownLog = settings.directory?.log;
  const disks = new MemberDisks({ me: registry.me, ownLog, ownDisk: diskHealth, helloProtocol });
  const actingSource = {
    registry,
    engine,
    helloProtocol,
    cannotWrite: (id: ReplicaId) => disks.cannotWrite(id),
  };
  const acting = (): ReplicaId | undefined => actingReplica(actingSource);
  const phase = newPhase(agreement, helloProtocol);
  const group = newGroup(agreement, phase, acting);
  const majorityClock = new MajorityClock({
    registry,
    clock: settings.clock,
    unixTimeMs: settings.unixTimeMs ?? (() => 0),
    toleranceMs: keptRequestLimitsOf(settings.overrides ?? {}).aheadMs,
  });
  return {
    ...agreement,
    helloProtocol,
    phase,
    disks,
    acting,
    precedence: () => precedenceOf(registry, engine),
    group,
    participation: new Participation({
      run,
      phase,
      registry,
      engine,
      voteGuard,
      helloProtocol,
      diskHealth,
      disks,
      group,
    }),
    majorityClock,
    firstRevision: new FirstRevision(
      state,
      log,
      majorityClock,
      settings,
      () => settings.hasSeat === true && isForming(state.membership),
    ),
  };
}

function wireServices<Opened extends Engine>(core: Core<Opened>): Parts<Opened> {
  const { settings, run, registry, engine } = core;
  const requestAges = newRequestAges(core);
  const membership = newMembership(core);
  const frontend = newFrontend(core, requestAges, membership);
  const pendingRenewals = newPendingRenewals(core, frontend);
  const leaseExpiry = newLeaseExpiry(core, pendingRenewals);
  const snapshots = newSnapshots(core);
  core.snapshotRequired.add((peer, firstSlot) => snapshots.onSnapshotRequired(peer, firstSlot));
  const loneFounder = new LoneFounder({
    settings,
    registry,
    hasVoted: isConfirmed(core),
    closing: shareable(run.closing),
    onFailure: run.fail,
  });
  const admission = newAdmission(core, membership, loneFounder);
  const readProbe = newReadProbe(core);
  const readiness = new Readiness({
    me: registry.me,
    hasJoined: hasJoined(settings),
    missingThrough: core.recovered?.missingThrough,
    protectionGaps: settings,
    state: core.state,
    run,
    participation: core.participation,
    engine,
    admission,
    loneFounder,
    firstRevision: core.firstRevision,
    readProbe,
    diskHealth: core.diskHealth,
    disks: core.disks,
    snapshots,
    group: core.group,
  });
  return {
    ...core,
    membership,
    requestAges,
    frontend,
    pendingRenewals,
    leaseExpiry,
    snapshots,
    loneFounder,
    admission,
    handover: new Handover(registry.me, engine, settings.clock),
    upgrade: newUpgrade(core),
    lagMeter: new LagMeter(),
    readProbe,
    readiness,
  };
}

/** Returns a function that creates a view of the local state. All views share the memory for requests and responses. */
function viewsOf({ state, memoryPlan }: Foundation, { clock }: ReplicaSettings): () => ReadView {
  const responseHistory = keepResponseHistory(state, clock);
  const budget = new MemoryBudget(memoryPlan.bytesFor('largeRequests'), clock, memoryPlan.bytesFor('pages'));
  const waitingResponses = new WaitingResponses(memoryPlan.bytesFor('waitingResponses'), clock, state);
  return () => new ReadView(state, clock, budget, responseHistory(), waitingResponses);
}

function newGroup(agreement: Agreement, phase: ClosedPhase, leader: () => ReplicaId | undefined): LocalGroup {
  const { run, memoryPlan, state, registry, engine } = agreement;
  const { clock, random, logger, trace, overrides: { pieceBytes, purgeDelayMs } = {} } = agreement.settings;
  return new LocalGroup({
    settings: { clock, random, logger, trace, pieceBytes, purgeDelayMs },
    memoryPlan,
    state,
    registry,
    log: engine.log,
    phase,
    leader,
    closing: shareable(run.closing),
  });
}

const newPhase = (agreement: Agreement, helloProtocol: HelloProtocol): ClosedPhase =>
  new ClosedPhase({
    state: agreement.state,
    registry: agreement.registry,
    helloProtocol,
    voteGuard: agreement.voteGuard,
    log: agreement.engine.log,
    maximumStateVersion: agreement.settings.overrides?.maximumStateVersion,
    clock: agreement.settings.clock,
    logger: agreement.settings.logger,
    closing: shareable(agreement.run.closing),
  });

const newRequestAges = ({
  settings,
  run,
  state,
  registry,
  engine,
  participation,
  majorityClock,
}: Core): RequestAges =>
  new RequestAges({
    state,
    log: engine.log,
    clock: settings.clock,
    closing: shareable(run.closing),
    limits: keptRequestLimitsOf(settings.overrides ?? {}),
    majorityClock,
    canPropose: () => participation.participates() && (engine.leader?.replica ?? registry.me) === registry.me,
  });

function newMembership(core: Core): MembershipManager {
  const { settings, run, disks, helloProtocol } = core;
  return new MembershipManager({
    settings,
    engine: core.engineName,
    initialStateVersion: initialStateVersionOf(settings),
    registry: core.registry,
    state: core.state,
    phase: core.phase,
    log: core.engine.log,
    precedence: core.precedence,
    isServing: core.participation.participates,
    cannotWrite: (id) => disks.cannotWrite(id),
    unreachableReason: (id) => helloProtocol.unreachableReason(id),
    clock: settings.clock,
    closing: run.closing,
    isRemoved: () => run.isRemoved,
    onRemoved: run.fail,
  });
}

function newFrontend(core: Core, requestAges: RequestAges, membership: MembershipManager): KeyValueFrontend {
  const { settings, state, registry, engine, diskHealth, group } = core;
  return new KeyValueFrontend({
    firstRevision: core.firstRevision,
    requestAges,
    parameters: settings.sessionParameters,
    sharesSequences: true,
    reads: () => settings.reads,
    view: core.view,
    state,
    quotas: {
      table: () => state.administration.quotas,
      writtenBytes: (prefix) => state.meter.activityOf(prefix).writtenBytes,
      valueBytes: (key) => readBytes('', state.versions.get(key), true),
    },
    memoryPlan: core.memoryPlan,
    leader: () => engine.leader?.replica,
    hasLeader: core.participation.hasLeader,
    isWithdrawn: () => diskHealth.isWithdrawn,
    isLeaving: () => membership.isLeaving,
    read: (operation) => state.get(operation),
    prefetch: ({ key }) => state.versions.backend.table && state.versions.backend.prefetch(utf8Of(key).text),
    absence: () => group.absence,
    clusterId: () => registry.clusterId,
    log: engine.log,
    clock: settings.clock,
    random: settings.random,
    closing: core.run.closing,
  });
}

const newPendingRenewals = (
  { registry, links, helloProtocol }: Core,
  frontend: KeyValueFrontend,
): PendingRenewals =>
  new PendingRenewals({
    registry,
    links,
    isPending: (id) => frontend.isRenewalPending(id),
    contactLimitMs: () => helloProtocol.contactLimitMs,
  });

function newLeaseExpiry(core: Core, pendingRenewals: PendingRenewals): LeaseExpiry {
  const { settings, state, firstRevision } = core;
  const { log } = core.engine;
  const closing = shareable(core.run.closing);
  return new LeaseExpiry({
    findRenewals: (ids) => pendingRenewals.find(ids),
    versions: () => state.versions,
    stateChanged: state.changed,
    isHeld: (lease) =>
      firstRevision.isPending || isClosed(state.administration) || isHeld(state.administration, lease),
    propose: (command) => log.propose({ command: encodeCommand(command), signal: closing }),
    precedence: core.precedence,
    isServing: core.participation.participates,
    log,
    clock: settings.clock,
    random: settings.random,
  });
}

function newSnapshots(core: Core): SnapshotManager {
  const { settings, engine, trail } = core;
  return new SnapshotManager({
    registry: core.registry,
    links: core.links,
    state: core.state,
    log: engine.log,
    divergenceDetector: core.divergenceDetector,
    directory: settings.directory,
    storage: core.membershipStore?.compactorStorage(() => engine.liveRecords()),
    limits: settings.logLimits,
    syncTrail: () => trail?.sync(),
    stateMemoryBytes: settings.stateMemoryBytes,
    commitObserver: settings.commitObserver,
    missingThrough: core.recovered?.missingThrough,
    peerTimeoutMs: 2 * settings.helloIntervalMs,
    diskHealth: core.diskHealth,
    clock: settings.clock,
    logger: settings.logger,
    onFailure: core.run.fail,
  });
}

function newAdmission(core: Core, membership: MembershipManager, loneFounder: LoneFounder): VotingAdmission {
  const { settings, run, state, membershipStore } = core;
  return new VotingAdmission({
    registry: core.registry,
    voteGuard: core.voteGuard,
    isConfirmed: isConfirmed(core),
    recoveredLsn: settings.directory?.recovered.lastLsn ?? 0,
    expectsRemoval: () => membership.operations.expectsRemoval,
    isRestored: settings.directory?.founding === 'restored',
    isReserved: (peer) => isReserved(state.membership, peer),
    recordConfirmation: async () => {
      core.phase.checkPeers();
      if (loneFounder.isListening) await loneFounder.listen();
      return membershipStore?.recordConfirmation();
    },
    onSuspended: run.suspend,
    onFailure: run.fail,
  });
}

const newReadProbe = ({ settings, run, engine, participation }: Core): ReadProbe =>
  new ReadProbe({
    readBarrier: (signal) => engine.log.readBarrier(signal),
    isDue: participation.participates,
    settledSlot: () => (engine.isSettled === true ? engine.log.applied : undefined),
    electionTimeoutMs: settings.electionTimeoutMs,
    clock: settings.clock,
    closing: shareable(run.closing),
  });

const newUpgrade = ({ settings, run, state, registry, helloProtocol, engine }: Core): Upgrade =>
  new Upgrade({
    current: () => state.stateVersion,
    maximum: settings.overrides?.maximumStateVersion ?? stateVersions.maximum,
    waitMs: settings.upgradeWaitMs ?? defaultUpgradeWaitMs,
    holds: settings.holdStateVersion === true,
    isNew: (settings.directory?.log.bootCounter ?? 1) === 1,
    isImporting: () => state.administration.isImporting,
    record: settings.directory?.upgrade,
    registry,
    helloProtocol,
    log: engine.log,
    clock: settings.clock,
    logger: settings.logger,
    closing: run.closing,
  });

const helloOf = (parts: Parts): Hello =>
  ownHello(parts.settings, parts.registry, parts.state, parts.engine.log, {
    engine: parts.engineName,
    checkpoint: parts.divergenceDetector.latest,
    hasDiverged: parts.divergenceDetector.hasDiverged,
    lostVoters: parts.membership.lostVoters,
    handover: parts.handover.request,
    disk: parts.diskHealth.report,
    upgrade: parts.upgrade.announcement,
    leases: parts.leaseExpiry.report(),
  });

function deliverHello(parts: Parts, peer: ReplicaId, hello: Hello, askedMs: number | undefined): void {
  const { log } = parts.engine;
  parts.lagMeter.record(log.applied, parts.settings.clock.now());
  if (askedMs !== undefined) parts.majorityClock.onResponse(peer, hello.unixTimeMs, askedMs);
  parts.leaseExpiry.onReport(peer, hello.leases, askedMs);
  parts.membership.onHello(peer, hello);
  if (hello.lastSlot !== undefined) log.catchUpWith(peer, hello.lastSlot);
  parts.snapshots.onHello(peer, hello);
  parts.handover.onHello(peer, hello.handover);
}

const isConfirmed = ({ settings, membershipStore }: Agreement): boolean =>
  hasJoined(settings) || membershipStore?.isConfirmed === true;

/** Whether the replica was not there from the beginning. The log has given its id to its directory then, and to no other one (R19). */
const hasJoined = ({ members, me }: ReplicaSettings): boolean => !members.some(({ id }) => id === me);
