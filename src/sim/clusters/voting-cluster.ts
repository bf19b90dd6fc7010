import { BaseClerk } from '../../client/base-clerk.js';
import { inOneCluster } from '../../client/endpoints/cluster-binding.js';
import { RoundRobinSelector } from '../../client/endpoints/round-robin-selector.js';
import { oldestServedVersion, stateVersions } from '../../state/versions.js';
import { openDataDirectory, type DataDirectory } from '../../replica/directory/data-directory.js';
import type { EngineName } from '../../replica/engine/engine.js';
import { ForeignCluster, RemovedFromCluster } from '../../replica/membership/admission.js';
import { EarlierRelease } from '../../replica/membership/closed-phase.js';
import type { Replica } from '../../replica/replica.js';
import type { ReplicaSettings } from '../../replica/replica-options.js';
import { InvariantViolation } from '../../replicated-log/errors.js';
import { replicaId } from '../../replicated-log/ids.js';
import type { Member } from '../../replicated-log/peer-registry.js';
import type { Random } from '../../runtime/random.js';
import { Machine } from '../core/machine.js';
import type { SimulatedProcess } from '../core/process.js';
import { recordingLogger } from '../core/recording.js';
import type { Simulation } from '../core/simulation.js';
import { checkDurableDone, checkRefusals } from '../monitors/peers.js';
import type { Period } from '../periods.js';
import type { ClientEnds } from './api-transport.js';
import { clerkConnection } from './client-connection.js';
import type { Operator, SimulatedCluster } from './cluster.js';
import { EarlierWrites } from './earlier-writes.js';
import { MemberChanges } from './member-changes.js';
import { restoreBackup, saveBackup, type RestoredBackup, type RestoredRevision } from './restore.js';
import { epochMs } from '../monitors/trail-times.js';
import { checkForgottenStarts, startsOfCalls } from '../timed-calls.js';
import { transportFrom } from './peer-transport.js';
import { Replacement } from './replacement.js';
import { isExcused, isFinal } from './server-errors.js';
import type { OpenTransport, SimulatedReplica } from './simulated-engine.js';
import { InstalledSoftware } from './software.js';
import { Upgrades } from './upgrades.js';
import { SimulatedApi } from './api.js';
import {
  differenceBetween,
  hostLogger,
  isUp,
  replicaOf,
  runningAt,
  staysDown,
  type Host,
} from './voting-host.js';
import type { VotingClusterOptions } from './voting-options.js';
import { VotingPeriod, type VotingPeriodOptions } from './voting-period.js';

/** Small enough for compactions of the history within a run. */
const history = { historyLimits: { historyBytes: 8000, chunkBytes: 500 }, usedHistoryLimitBytes: 12_000 };

/** Files rotate often, and a disk in trouble fills the queue. No file is deleted, so that all records are checked. */
const trailLimits = { limitBytes: Infinity, fileBytes: 8000, queueBytes: 24_000 };

/** Short enough for several changes within a run. */
const shortDistanceSlots = 20;

const helloIntervalMs = 500;
const shortUpgradeWaitMs = 1000;
const roundTimeoutMs = 1000;
const electionTimeoutMs = 100;
const attemptTimeoutMs = 1000;
/** Persisted state is checked after a start, after a snapshot install, and every 200 events in between. */
const checksBetweenStateChecks = 200;

/** Replicas of a quorum-based engine, with disks. */
export class VotingCluster implements SimulatedCluster, Operator {
  readonly engine: EngineName;
  readonly machines: readonly Machine[];
  readonly auxiliaryHosts: readonly string[] = [];
  readonly operator: Operator = this;
  readonly software: InstalledSoftware;
  /** Undefined unless the cluster begins below the oldest version that serves clients. */
  readonly earlierWrites: EarlierWrites | undefined;
  readonly #simulation: Simulation;
  readonly #options: VotingClusterOptions;
  readonly #hosts: readonly Host[];
  readonly #members: readonly Member[];
  readonly #periods: VotingPeriod[] = [];
  #period: VotingPeriod;
  /** Undefined unless the cluster has begun with an earlier release. */
  readonly #upgrades: Upgrades | undefined;
  /** The period that a restore ends, until the next cluster serves. */
  #restoredPeriod: VotingPeriod | undefined;
  /** Processes that have reported a fatal error. */
  readonly #stopping = new WeakSet<SimulatedProcess>();

  constructor(simulation: Simulation, options: VotingClusterOptions) {
    const { replicaCount, engine, diskLatency } = options;
    this.#simulation = simulation;
    this.#options = options;
    this.engine = engine;
    const ids = Array.from({ length: replicaCount }, (_, index) => replicaId(index + 1));
    this.#members = ids.map((id) => ({ id, address: `${options.group?.namePrefix ?? ''}replica-${id}` }));
    this.#hosts = this.#members.map(({ id, address }) => ({
      id,
      machine: new Machine(simulation, address, diskLatency),
      joined: undefined,
      replacement: undefined,
      running: undefined,
      checksUntilStateCheck: 0,
    }));
    this.machines = this.#hosts.map(({ machine }) => machine);
    this.software = new InstalledSoftware(options.earlierStateVersion);
    const { earlierStateVersion: stateVersion = stateVersions.maximum, clockJumpsMs = 0 } = options;
    if (stateVersion < oldestServedVersion)
      this.earlierWrites = new EarlierWrites({ simulation, hosts: this.#hosts, stateVersion, clockJumpsMs });
    if (options.earlierStateVersion !== undefined)
      this.#upgrades = new Upgrades({
        simulation,
        hosts: this.#hosts,
        waitMs: options.upgradeWaitMs ?? shortUpgradeWaitMs,
        clockJumpsMs,
        isFinishedByCommand: options.finishesUpgrade === true,
      });
    this.#period = this.#beginPeriod({ initial: [] });
  }

  get periods(): readonly Period[] {
    return this.#periods;
  }

  get isUp(): boolean {
    return this.#hosts.every(({ running }) => running !== undefined && isUp(running));
  }

  get isClosed(): boolean {
    return this.earlierWrites?.isClosed === true;
  }

  get isRestoring(): boolean {
    if ((this.#restoredPeriod ?? this.#period) !== this.#period && this.isUp)
      this.#restoredPeriod = undefined;
    return this.#restoredPeriod !== undefined;
  }

  boot(machine: Machine): void {
    const host = this.#hostOf(machine);
    host.running = undefined;
    if (staysDown(host)) return;
    const process = machine.startProcess();
    const isEarlier = this.software.on(machine).maximumStateVersion < oldestServedVersion;
    this.#upgrades?.onStart(machine, this.software.on(machine).maximumStateVersion);
    process.after(0, () => {
      this.#open(host, process).then(
        (running) => {
          if (process.state === 'ended') return;
          const random = this.#simulation.randomFor(`store of ${process.name}`);
          const connect = this.#options.group?.connectFrom(machine.host, process);
          const { enablesAuth, sentWrites } = this.#options;
          const api = new SimulatedApi(running.replica, process.clock, random, connect, enablesAuth);
          api.table.onRequest = sentWrites?.onRequest;
          host.running = { ...running, process, api, isEarlier };
          // Without its directory, a replica begins with a state that the cluster never had.
          // The learner in its place can be the first to apply a change.
          if (!machine.injectedFaults.has('lost-directory') || host.joined !== undefined) {
            this.#period.follow(running.replica);
            this.earlierWrites?.follow(running.replica, api);
          }
          this.#options.group?.onStarted(running.replica, api.allGroups);
          host.checksUntilStateCheck = 0;
          running.replica.registry.clientAddresses.set(host.id, machine.host);
          running.replica.start();
        },
        (error: unknown) => this.#onServerStopped(host, process, error),
      );
    });
  }

  upgrade(machine: Machine): void {
    this.software.install(machine);
  }

  replace(machine: Machine): boolean {
    const host = this.#hostOf(machine);
    const isUpgraded = this.#servingBeside(host)?.status().stateVersion === stateVersions.maximum;
    if (!isUpgraded || host.replacement !== undefined) return false;
    this.#replace(host, false);
    return true;
  }

  changeMembers(): () => void {
    const changes = new MemberChanges({
      simulation: this.#simulation,
      hosts: this.#hosts,
      isReleased: (id) => this.#period.voters.isReleased(id),
      rejoin: ({ machine }) => this.rejoin(machine),
    });
    return () => changes.end();
  }

  /** Wipes the disk of a removed replica, and starts a learner on it. */
  rejoin(machine: Machine): void {
    this.#simulation.counters.add('disks of removed replicas wiped');
    machine.reinstall();
    machine.injectedFaults.add('wiped');
    this.#replace(this.#hostOf(machine), true);
  }

  #servingBeside({ running: own }: Host): Replica | undefined {
    return this.#hosts.map(replicaOf).find((running) => running?.replica.serving && running !== own)?.replica;
  }

  #replace(host: Host, isRemoved: boolean): void {
    host.replacement = new Replacement({
      simulation: this.#simulation,
      host,
      hosts: this.#hosts,
      isRemoved,
      anyReplica: () => this.#servingBeside(host),
      boot: () => this.boot(host.machine),
    });
    host.replacement.begin();
  }

  save(machine: Machine, onSaved: (backup: readonly Uint8Array[]) => void): void {
    const running = replicaOf(this.#hostOf(machine));
    if (running !== undefined && (running.isEarlier || running.replica.phase.isOpen))
      saveBackup(running, onSaved);
  }

  restore(backup: readonly Uint8Array[], revision: RestoredRevision = 'fixed'): void {
    this.#restoredPeriod = this.#period;
    for (const machine of this.machines) this.upgrade(machine);
    const directories = this.#hosts.map(({ machine }, index) =>
      this.#directoryOptions({ id: replicaId(index + 1), machine, joined: undefined }, this.#nextClusterId),
    );
    const stateOptions = {
      ...this.#options,
      ...history,
      changeDistanceSlots: this.#options.changeDistanceSlots ?? shortDistanceSlots,
      members: this.#members,
    };
    void restoreBackup(this.#simulation, backup, stateOptions, directories, revision).then((restored) =>
      this.#replaceCluster(restored),
    );
  }

  /** Ends the old cluster and starts the new one in one event, so that no machine starts with its old disk in between. */
  #replaceCluster({ disks, ...start }: RestoredBackup): void {
    this.#period = this.#beginPeriod(start);
    this.earlierWrites?.end();
    this.#options.onRestored?.();
    for (const [index, host] of this.#hosts.entries()) {
      host.replacement?.cancel();
      [host.id, host.joined, host.replacement] = [replicaId(index + 1), undefined, undefined];
      host.machine.reinstall(disks[index]);
      this.boot(host.machine);
    }
  }

  /** Ends all replicas and empties their disks. They can then be started as a cluster with the same id. */
  wipe(): void {
    for (const machine of this.machines) machine.reinstall();
    this.#period = this.#beginPeriod({ initial: [] }, this.#period.clusterId);
  }

  /** Copies all disks. The returned function ends all replicas, and installs the copies. */
  copyDisks(): () => void {
    const disks = this.machines.map(({ disk }) => disk.clone());
    const { revision } = this.#period.storeChanges;
    return () => {
      for (const [index, machine] of this.machines.entries()) machine.reinstall(disks[index]);
      this.#period = this.#beginPeriod({ initial: [], isCopy: true }, this.#period.clusterId);
      this.#period.storeChanges.skipThrough(revision);
    };
  }

  /** The replica that runs on a machine; undefined while it starts or is down. */
  replicaOn(machine: Machine): Replica | undefined {
    return replicaOf(this.#hostOf(machine))?.replica;
  }

  leader(): Machine | undefined {
    const leads = (host: Host) => {
      const leader = replicaOf(host)?.replica.engine.leader;
      return leader?.replica === host.id && leader.phase === 'leading';
    };
    return this.#hosts.find(leads)?.machine;
  }

  clerk(clientHost: string, process: SimulatedProcess, first: number): BaseClerk {
    const connections = this.clientEnds(clientHost, process, first).map(clerkConnection);
    return new BaseClerk({
      selector: new RoundRobinSelector(
        inOneCluster(connections, process.clock),
        this.#simulation.randomFor(`route of ${clientHost}`),
      ),
      attemptTimeoutMs,
      sequenceWindow: this.#options.sessionParameters.sequenceWindow,
      clock: process.clock,
    });
  }

  clientEnds(clientHost: string, process: SimulatedProcess, first: number): ClientEnds[] {
    const hosts = this.#hosts.map((_, index) => this.#host(first + index));
    const withStart = this.#options.keptRequestLimits && startsOfCalls(this.#simulation);
    return hosts.map((host) => ({
      network: this.#simulation.network,
      from: clientHost,
      to: host.machine.host,
      caller: process,
      callee: () => replicaOf(host)?.process,
      api: () => runningAt(host).api,
      hasEtcd: true,
      withStart,
    }));
  }

  readonly #report = (check: string, message: string): void =>
    this.#simulation.reportViolation(check, message);

  checkInvariants(machine: Machine): void {
    const host = this.#hostOf(machine);
    const running = replicaOf(host);
    if (running === undefined) return;
    const { replica, decidedValue, process } = running;
    // An earlier release refuses to vote for the raise.
    if (this.#options.impostor === undefined && !running.isEarlier)
      checkRefusals(replica.registry, this.#report);
    this.#period.voters.onDurable(host.id, running.durableThrough());
    if (this.#options.checksForgottenStarts === true) checkForgottenStarts(this.#simulation, replica);
    host.checksUntilStateCheck -= 1;
    if (host.checksUntilStateCheck < 0) {
      host.checksUntilStateCheck = checksBetweenStateChecks;
      // A replica that lost its directory has no state to check, and its peers reject it.
      if (!machine.injectedFaults.has('lost-directory')) {
        running.checkPersistedState();
        // A damaged disk is exempt.
        const registries = this.#hosts.flatMap((each) => each.running?.replica.registry ?? []);
        if (!machine.injectedFaults.has('damaged'))
          checkDurableDone(host.id, running.durableThrough(), registries, this.#report);
      }
    }
    this.#period.agreement.check(process.name, {
      name: machine.host,
      applied: replica.engine.log.applied,
      digest: () => replica.digest,
      decidedValue,
    });
  }

  unconvergedReason(machines: readonly Machine[]): string | undefined {
    const replaced = this.#hosts.find(({ replacement }) => replacement !== undefined);
    if (replaced !== undefined) return `the replica on ${replaced.machine.host} has not been replaced yet`;
    if (!this.#period.voters.isSettled) return 'the membership change has not completed';
    if (this.earlierWrites?.pendingReason !== undefined) return this.earlierWrites.pendingReason;
    return (
      differenceBetween(machines.map((machine) => this.#hostOf(machine))) ??
      this.#upgrades?.pendingReason(machines.flatMap((machine) => this.replicaOn(machine) ?? []))
    );
  }

  areTrailsChecked(machines: readonly Machine[]): boolean {
    const isChecked = (machine: Machine): boolean => {
      const replica = this.replicaOn(machine);
      return replica === undefined || this.#period.trails?.isChecked(machine, replica) !== false;
    };
    const areChecked = machines.map(isChecked).every(Boolean);
    if (areChecked) this.#period.trails?.times.check();
    return areChecked;
  }

  recordFinalCounters(): void {
    const { counters } = this.#simulation;
    counters.add('slots', this.#period.agreement.slots);
    const statuses = this.#hosts.flatMap(({ running }) => running?.replica.status() ?? []);
    const open = Math.max(0, ...statuses.map(({ openSessions }) => openSessions));
    counters.add('sessions expired', Math.max(0, this.#period.applyOrder.openedSessions - open));
  }

  get #nextClusterId(): string {
    return `${this.#options.group?.namePrefix ?? ''}simulated-${this.#periods.length + 1}`;
  }

  #beginPeriod(
    start: Pick<VotingPeriodOptions, 'initial' | 'revisionBump' | 'firstSlot' | 'isCopy'>,
    clusterId = this.#nextClusterId,
  ): VotingPeriod {
    const period = new VotingPeriod(this.#simulation, {
      ...start,
      clusterId,
      engine: this.engine,
      members: this.#members,
      changeDistanceSlots: this.#options.changeDistanceSlots ?? shortDistanceSlots,
      replicaAt: (name) => this.#hosts.find(({ machine }) => machine.host === name)?.id,
      impostor: this.#options.impostor,
      sentWrites: this.#options.sentWrites,
    });
    this.#periods.push(period);
    return period;
  }

  async #open(host: Host, process: SimulatedProcess): Promise<SimulatedReplica> {
    const { id } = host;
    const random = this.#simulation.randomFor(`process ${process.name}`);
    const directory = await this.#directory(host, process, random);
    const { voters, applyOrder, trails } = this.#period;
    const { recording } = this.#simulation;
    recording?.add({ kind: 'member', host: host.machine.host, id, voters });
    const retire = () => this.#retire(host.machine, 'it does not take part');
    const logger = hostLogger(host, this.#simulation, this.#period.engine.monitor, retire, trails);
    const { maximumStateVersion, ...installation } = this.software.on(host.machine);
    const settings: ReplicaSettings = {
      members: this.#members,
      ...(host.joined && { knownMembers: host.joined.cluster.members }),
      me: id,
      clusterId: directory.clusterId,
      incarnation: directory.directoryId,
      sessionParameters: this.#options.sessionParameters,
      proposedLimits: this.#options.proposedLimits,
      ...installation,
      upgradeWaitMs: this.#options.upgradeWaitMs ?? shortUpgradeWaitMs,
      directory,
      trail: trails && { ...trailLimits, disk: host.machine.disk },
      rebuild: false,
      stateMemoryBytes: this.#options.stateMemoryBytes,
      logLimits: this.#options.logLimits,
      reads: this.#options.reads,
      helloIntervalMs,
      roundTimeoutMs,
      electionTimeoutMs: this.#options.electionTimeoutMs ?? electionTimeoutMs,
      clock: process.clock,
      unixTimeMs: () =>
        host.machine.wallClockErrorMs +
        (trails?.times.unixTimeMsOn(host.machine) ?? epochMs + this.#simulation.time.nowMs),
      random,
      logger: recordingLogger(recording, host.machine.host, logger),
      onFailure: (error) => this.#onServerStopped(host, process, error),
      overrides: {
        maximumStateVersion,
        chunkLimitFragments: this.software.chunkLimitFragments,
        ...history,
        usedHistoryLimitBytes: this.#options.usedHistoryLimitBytes ?? history.usedHistoryLimitBytes,
        changeDistanceSlots: this.#options.changeDistanceSlots ?? shortDistanceSlots,
        diskQueueBytes: this.#options.diskQueueBytes,
        checkpointIntervalSlots: this.#options.checkpointIntervalSlots,
        slotLimitBytes: this.#options.slotLimitBytes,
        keptRequestLimits: this.#options.keptRequestLimits,
        sliceLimits: this.#options.sliceLimits,
        pieceBytes: this.#options.group?.pieceBytes,
        purgeDelayMs: this.#options.group?.purgeDelayMs,
        onApplied: (slot, commands, results) => {
          recording?.add({ kind: 'applied', host: host.machine.host, slot, commands });
          voters.observe(slot, commands, results);
          applyOrder.observe(slot, commands, results);
          this.#upgrades?.onApplied(results);
          this.earlierWrites?.onApplied(commands, results);
          this.#options.onApplied?.(slot, commands, results);
        },
      },
    };
    const opened = await this.#period.engine.open(settings, this.#transportFrom(host, process));
    for (const vote of opened.openVotes())
      recording?.add({ kind: 'recovered-vote', host: host.machine.host, ...vote });
    return opened;
  }

  #directory(host: Host, process: SimulatedProcess, random: Random): Promise<DataDirectory> {
    return openDataDirectory({
      ...this.#directoryOptions(host, this.#period.clusterId),
      disk: host.machine.disk,
      clock: process.clock,
      random,
      fatal: (error) => this.#onServerStopped(host, process, error),
      trace: (event) => {
        if (event === 'segment-dropped') this.#simulation.counters.add('segments dropped');
      },
    });
  }

  #directoryOptions({ id, machine, joined }: Pick<Host, 'id' | 'machine' | 'joined'>, clusterId: string) {
    return {
      expected: {
        engine: this.engine,
        members: this.#members,
        sessionParameters: this.#options.sessionParameters,
        replica: id,
        clusterId,
      },
      newClusterId: clusterId,
      ...(joined && { newDirectoryId: joined.directory }),
      initialStateVersion:
        joined?.cluster.initialStateVersion ?? this.software.on(machine).maximumStateVersion,
      segmentBytes: this.#options.segmentBytes,
    };
  }

  /** A server stopped itself or failed to start. Its process ends, as with `synod serve`. */
  #onServerStopped({ id, machine }: Host, process: SimulatedProcess, error: unknown): void {
    if (process.state === 'ended' || this.#stopping.has(process)) return;
    this.#stopping.add(process);
    const { counters, trace } = this.#simulation;
    const problem = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
    trace?.add(`stopped ${process.name} ${problem}`);
    counters.add('servers that stopped themselves');
    // The caller is still on the stack, so the process ends in a later event.
    process.after(0, () => {
      if (machine.process === process) machine.endProcess('kill');
    });
    if (error instanceof InvariantViolation) {
      this.#simulation.reportViolation('an invariant of a server', `${machine.host}: ${error.message}`);
    } else if (error instanceof RemovedFromCluster && this.#period.voters.isReleased(id)) {
      machine.retiredReason = problem;
    } else if (error instanceof EarlierRelease) {
      counters.add('exits beside an earlier release');
    } else if (
      error instanceof ForeignCluster &&
      this.software.on(machine).maximumStateVersion < oldestServedVersion
    ) {
      counters.add('exits of an earlier release');
    } else if (isFinal(error)) {
      this.#retire(machine, problem);
    } else if (!isExcused(error, machine)) {
      this.#report('servers stop only after faults', `${machine.host} stopped: ${problem}`);
    }
  }

  /** The server on this machine takes part no more. */
  #retire(machine: Machine, problem: string): void {
    machine.retiredReason = problem;
    if (machine.injectedFaults.has('damaged') || machine.injectedFaults.has('lost-directory')) return;
    this.#report('servers stop only after faults', `${machine.host} refuses to start: ${problem}`);
  }

  #transportFrom({ machine }: Host, caller: SimulatedProcess): OpenTransport {
    return transportFrom({
      network: this.#simulation.network,
      from: machine.host,
      caller,
      calleeAt: (host) => replicaOf(this.#hostNamed(host))?.process,
      replicaAt: (host) => runningAt(this.#hostNamed(host)).replica,
    });
  }

  #hostOf(machine: Machine): Host {
    return this.#host(this.machines.indexOf(machine));
  }

  #hostNamed(name: string): Host {
    return this.#host(this.machines.findIndex(({ host }) => host === name));
  }

  #host(index: number): Host {
    const host = this.#hosts[index % this.#hosts.length];
    if (host === undefined) throw new RangeError(`there is no host ${index}`);
    return host;
  }
}
