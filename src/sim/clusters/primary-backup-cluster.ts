import { BaseClerk } from '../../client/base-clerk.js';
import { inOneCluster } from '../../client/endpoints/cluster-binding.js';
import type { EndpointSelector } from '../../client/endpoints/endpoint-selector.js';
import { PrimarySelector } from '../../client/endpoints/primary-selector.js';
import { RoundRobinSelector } from '../../client/endpoints/round-robin-selector.js';
import { serverAddress, serverIncarnation, type ServerAddress } from '../../engines/primary-backup/ids.js';
import type { SessionParameters } from '../../state/limits.js';
import { PrimaryBackupServer } from '../../replica/primary-backup-server.js';
import { InvariantViolation } from '../../replicated-log/errors.js';
import type { LogEvent, Logger } from '../../runtime/logger.js';
import { Machine, type DiskLatency } from '../core/machine.js';
import type { SimulatedProcess } from '../core/process.js';
import { recordingLogger } from '../core/recording.js';
import type { Simulation } from '../core/simulation.js';
import { ApplyOrder } from '../monitors/apply-order.js';
import type { Period } from '../periods.js';
import { PrimaryBackupMonitor } from '../monitors/primary-backup.js';
import type { ClientEnds } from './api-transport.js';
import { clerkConnection } from './client-connection.js';
import type { FaultModel, SimulatedCluster } from './cluster.js';
import { PrimaryBackupHost, type Caller } from './primary-backup-host.js';
import { pingIntervalMs, SimulatedViewService } from './view-service.js';

export interface PrimaryBackupClusterOptions {
  readonly replicaCount: number;
  readonly sessionParameters: SessionParameters;
  /** Unused by this engine, which keeps its state in memory. */
  readonly diskLatency: DiskLatency;
}

const roundTimeoutMs = 1000;
const attemptTimeoutMs = 1000;

/** Primary/backup servers, which keep their state in memory, and their view service. */
export class PrimaryBackupCluster implements SimulatedCluster, FaultModel {
  readonly engine = 'primary-backup';
  readonly machines: readonly Machine[];
  readonly auxiliaryHosts: readonly string[];
  readonly faultModel: FaultModel = this;
  readonly #simulation: Simulation;
  readonly #options: PrimaryBackupClusterOptions;
  readonly #monitor: PrimaryBackupMonitor;
  readonly #hosts: readonly PrimaryBackupHost[];
  readonly #viewService: SimulatedViewService;
  readonly #applyOrder = new ApplyOrder();
  readonly periods: readonly Period[] = [{ beginMs: 0, initial: [], applyOrder: this.#applyOrder }];

  constructor(simulation: Simulation, options: PrimaryBackupClusterOptions) {
    this.#simulation = simulation;
    this.#options = options;
    this.#monitor = new PrimaryBackupMonitor((check, message) => simulation.reportViolation(check, message));
    this.#hosts = Array.from({ length: options.replicaCount }, (_, index) => {
      const address = serverAddress(`server-${index + 1}`);
      return new PrimaryBackupHost(
        address,
        new Machine(simulation, address, options.diskLatency),
        this.#monitor,
      );
    });
    this.machines = this.#hosts.map(({ machine }) => machine);
    this.#viewService = new SimulatedViewService(simulation);
    this.auxiliaryHosts = [this.#viewService.host];
  }

  get isUp(): boolean {
    return this.#viewService.isReplicated && this.#hosts.every(({ server }) => server?.serving === true);
  }

  get exceeded(): string | undefined {
    return this.#viewService.exceeded;
  }

  /** The view service's reason, provided that every server is alive and reports a problem too. */
  get deadEnd(): string | undefined {
    const { unavailableReason } = this.#viewService.viewState;
    const reportsProblem = ({ address, machine: { process }, server }: PrimaryBackupHost) =>
      process !== undefined &&
      this.#viewService.receivesPingsOf(address, process) &&
      server?.status().trouble !== '';
    return unavailableReason !== '' && this.#hosts.every(reportsProblem) ? unavailableReason : undefined;
  }

  /** Two processes hold the data, and both can reach the view service. */
  get toleratesFailure(): boolean {
    const { network } = this.#simulation;
    const { primary, backup } = this.#viewService.viewState.view;
    const isReachable = ({ address, machine }: PrimaryBackupHost) =>
      machine.process?.state === 'running' && network.isConnected(address, this.#viewService.host);
    return (
      this.#viewService.isReplicated &&
      this.#hosts.filter(({ address }) => address === primary || address === backup).every(isReachable)
    );
  }

  boot(machine: Machine): void {
    const process = machine.startProcess();
    process.onEnd(() => this.#viewService.onProcessEnd(process));
    process.after(0, () => {
      const host = this.#hostOf(machine);
      const server = this.#newServer(host, process);
      host.onStarted(server, process, this.#simulation.randomFor(`API of ${process.name}`));
      server.start();
    });
  }

  leader(): Machine | undefined {
    let leader: { readonly viewNumber: number; readonly machine: Machine } | undefined;
    for (const { server, machine } of this.#hosts) {
      const { role, view } = server?.replica.membership ?? {};
      if (role?.kind !== 'primary' || !role.isAcknowledged || view === undefined) continue;
      // A replaced primary may still claim the role.
      if (leader === undefined || leader.viewNumber < view.viewNumber) {
        leader = { viewNumber: view.viewNumber, machine };
      }
    }
    return leader?.machine;
  }

  clerk(host: string, process: SimulatedProcess, first: number): BaseClerk {
    return new BaseClerk({
      selector: this.#route(host, process, first),
      attemptTimeoutMs,
      sequenceWindow: this.#options.sessionParameters.sequenceWindow,
      clock: process.clock,
    });
  }

  clientEnds(host: string, process: SimulatedProcess, first: number): ClientEnds[] {
    const caller: Caller = { network: this.#simulation.network, from: host, caller: process };
    return this.#hosts.map((_, index) => this.#host(first + index).clientEnds(caller));
  }

  checkInvariants(machine: Machine): void {
    this.#hostOf(machine).checkInvariants();
  }

  unconvergedReason(machines: readonly Machine[]): string | undefined {
    for (const machine of machines) {
      const { server } = this.#hostOf(machine);
      if (server === undefined) return `${machine.host} is not up`;
      const { serving, trouble } = server.status();
      if (!serving) return `${machine.host} is not serving${trouble === '' ? '' : `: ${trouble}`}`;
    }
    const { primary, backup, viewNumber } = this.#viewService.viewState.view;
    if (!this.#viewService.isReplicated) return `view ${viewNumber} is not fully replicated`;
    const [one, other] = [this.#stateOf(primary), this.#stateOf(backup)];
    return one === other ? undefined : `the primary is at ${one}, its backup at ${other}`;
  }

  recordFinalCounters(): void {
    const { counters, trace } = this.#simulation;
    const statuses = this.#hosts.flatMap(({ lastServer }) =>
      lastServer === undefined ? [] : [lastServer.status()],
    );
    counters.add('slots', this.#monitor.slots);
    const open = Math.max(0, ...statuses.map(({ openSessions }) => openSessions));
    counters.add('sessions expired', Math.max(0, this.#applyOrder.openedSessions - open));
    const { exceeded } = this.#viewService;
    if (exceeded === undefined) return;
    counters.add('runs outside the fault model');
    trace?.add(`fault model exceeded: ${exceeded}`);
  }

  #stateOf(server: ServerAddress | undefined): string {
    const status = this.#hosts.find(({ address }) => address === server)?.server?.status();
    return `slot ${status?.log.applied ?? 'none'} digest ${status?.digest ?? 'none'}`;
  }

  #newServer({ address, machine }: PrimaryBackupHost, process: SimulatedProcess): PrimaryBackupServer {
    const { network } = this.#simulation;
    const random = this.#simulation.randomFor(`process ${process.name}`);
    return new PrimaryBackupServer({
      id: 0,
      address,
      peerAddress: address,
      incarnation: serverIncarnation(random.hex(32)),
      viewService: this.#viewService.host,
      viewLink: this.#viewService.linkFrom(address, process),
      openLink: (to) => this.#hostAt(to).backupLink({ network, from: address, caller: process }),
      sessionParameters: this.#options.sessionParameters,
      onApplied: (slot, commands, results) => {
        this.#simulation.recording?.add({ kind: 'applied', host: address, slot, commands });
        this.#applyOrder.observe(slot, commands, results);
      },
      pingIntervalMs,
      roundTimeoutMs,
      clock: process.clock,
      random,
      logger: recordingLogger(this.#simulation.recording, address, this.#logger(address)),
      onFailure: (error) => this.#onServerStopped(machine, process, error),
    });
  }

  /** Half of the clerks know the servers; the others know only the view service. */
  #route(host: string, process: SimulatedProcess, first: number): EndpointSelector {
    const caller: Caller = { network: this.#simulation.network, from: host, caller: process };
    const random = this.#simulation.randomFor(`route of ${host}`);
    if (random.below(2) === 0) {
      const connections = this.clientEnds(host, process, first).map(clerkConnection);
      return new RoundRobinSelector(inOneCluster(connections, process.clock), random);
    }
    return new PrimarySelector({
      viewService: this.#viewService.clerkLinkFrom(host, process),
      connect: (address) => clerkConnection(this.#hostAt(address).clientEnds(caller)),
      timeoutMs: attemptTimeoutMs,
      clock: process.clock,
      random,
    });
  }

  /** A server stopped itself, which is always a failure here. Its process ends, as with `synod serve`. */
  #onServerStopped(machine: Machine, process: SimulatedProcess, error: unknown): void {
    if (process.state === 'ended') return;
    const { counters, trace } = this.#simulation;
    const problem = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
    trace?.add(`stopped ${process.name} ${problem}`);
    counters.add('servers that stopped themselves');
    // The caller is still on the stack, so the process ends in a later event.
    process.after(0, () => {
      if (machine.process === process) machine.endProcess('kill');
    });
    const isInvariant = error instanceof InvariantViolation;
    const check = isInvariant ? 'an invariant of a server' : 'servers stop only after faults';
    this.#simulation.reportViolation(check, `${machine.host}: ${problem}`);
  }

  #logger(address: ServerAddress): Logger {
    const { counters, trace } = this.#simulation;
    const record = (event: LogEvent) => trace?.add(`${address} logs ${event}`);
    return {
      debug: (event) => {
        if (event === 'pulled') counters.add('snapshot-installed');
        else if (event === 'applied' || event === 'read-confirmed') this.#hostAt(address).onExecuted();
        else if (event === 'passed-on') counters.add('requests passed on to a primary');
      },
      info: record,
      warn: record,
      error: record,
    };
  }

  #hostOf(machine: Machine): PrimaryBackupHost {
    return this.#host(this.machines.indexOf(machine));
  }

  #hostAt(server: string): PrimaryBackupHost {
    return this.#host(this.#hosts.findIndex(({ address }) => address === server));
  }

  #host(index: number): PrimaryBackupHost {
    const host = this.#hosts[index % this.#hosts.length];
    if (host === undefined) throw new RangeError(`there is no server at ${index}`);
    return host;
  }
}
