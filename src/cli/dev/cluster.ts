import { setTimeout as sleep } from 'node:timers/promises';
import { realClock } from '../../nodejs/clock.js';
import { CommandFailure, exitCodes, type FailureKind } from '../errors.js';
import { StatusClient } from '../../status/client.js';
import type { DevPlan } from './plan.js';
import { ServerProcess } from './server-process.js';
import { SupervisedProcess, type ProcessExit, type NextAction } from './supervisor.js';

export interface DevClusterOptions {
  readonly plan: DevPlan;
  /** Called after each unexpected exit, except if the replica fails to start at first. */
  readonly onReplicaExit: (replica: DevReplica, exit: ProcessExit, action: NextAction) => void;
  /** Called once a restarted replica listens. */
  readonly onReplicaRestarted: (replica: DevReplica) => void;
  readonly onViewServiceExit: (process: SupervisedProcess, exit: ProcessExit) => void;
}

export interface DevReplica {
  readonly id: number;
  readonly process: SupervisedProcess;
}

/** Time between SIGTERM and SIGKILL. */
const stopLimitMs = 1500;
const pollIntervalMs = 50;
const pollTimeoutMs = 500;

/** The child processes of `dev`: the replicas, and the view service with primary/backup. */
export class DevCluster {
  readonly #options: DevClusterOptions;
  readonly #stopping = new AbortController();
  #viewService: SupervisedProcess | undefined;
  #replicas: readonly DevReplica[] = [];

  constructor(options: DevClusterOptions) {
    this.#options = options;
  }

  /** Empty before `start`. */
  get replicas(): readonly DevReplica[] {
    return this.#replicas;
  }

  /** Undefined before `start`, and for engines without a view service. */
  get viewService(): SupervisedProcess | undefined {
    return this.#viewService;
  }

  get runningCount(): number {
    return this.#replicas.filter(({ process }) => process.running).length;
  }

  /** Undefined for primary/backup, whose replicas do not vote. */
  get majority(): number | undefined {
    return this.#options.plan.majority;
  }

  /**
   * Starts all processes. Resolves when they listen, except replicas with a storage failure.
   * @throws CommandFailure if a process fails to start for another reason
   */
  async start(): Promise<void> {
    this.#viewService = this.#startViewService();
    // Before the replicas: if another view service occupied the address, they would join its views.
    if (this.#viewService !== undefined) await requireStarted(this.#viewService);
    if (this.#stopping.signal.aborted) return;
    this.#replicas = this.#options.plan.addresses.map((address, index) =>
      this.#startReplica(index + 1, address),
    );
    await Promise.all(this.#replicas.map(({ process }) => requireStarted(process)));
  }

  /** Resolves to true once the cluster is ready, or to false after `signal` aborts. */
  async waitUntilReady(signal: AbortSignal): Promise<boolean> {
    const replicas = this.#replicas.map(({ process }) => ({
      process,
      client: new StatusClient(process.address, this.#options.plan.credentials),
    }));
    try {
      while (!signal.aborted) {
        const running = replicas.filter(({ process }) => process.running);
        const statuses = await Promise.all(
          running.map(({ client }) => client.getStatus({ timeoutMs: pollTimeoutMs, signal })),
        );
        if (this.#options.plan.isReady(statuses)) return true;
        await sleep(pollIntervalMs);
      }
      return false;
    } finally {
      for (const { client } of replicas) client.close();
    }
  }

  /** Resolves when no replica is running and none will be restarted. */
  async waitUntilStopped(): Promise<void> {
    await Promise.all(this.#replicas.map(({ process }) => process.stopped));
  }

  /** Stops all processes with SIGTERM, then SIGKILL. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    const processes = this.#replicas.map(({ process }) => process);
    if (this.#viewService !== undefined) processes.push(this.#viewService);
    const stopped = Promise.all(processes.map((process) => process.stopped));
    for (const process of processes) process.stop('SIGTERM');
    await Promise.race([stopped, sleep(stopLimitMs)]);
    for (const process of processes) process.stop('SIGKILL');
    await stopped;
  }

  #startViewService(): SupervisedProcess | undefined {
    const { plan, onViewServiceExit } = this.#options;
    if (plan.viewService === undefined) return undefined;
    const { address, commandLine } = plan.viewService;
    return new SupervisedProcess({
      name: 'viewd',
      address,
      mayRestart: false,
      start: () => new ServerProcess(commandLine),
      clock: realClock,
      onExit: onViewServiceExit,
      onRestarted: () => undefined,
    });
  }

  #startReplica(id: number, address: string): DevReplica {
    const { plan, onReplicaExit, onReplicaRestarted } = this.#options;
    const starts: ('first' | 'restart')[] = ['first'];
    const process: SupervisedProcess = new SupervisedProcess({
      name: `replica ${id}`,
      address,
      mayRestart: plan.mayRestart,
      start: () => new ServerProcess(plan.serveCommandLine(id, starts.pop() ?? 'restart')),
      clock: realClock,
      onExit: (_, exit, action) => onReplicaExit({ id, process }, exit, action),
      onRestarted: () => onReplicaRestarted({ id, process }),
    });
    return { id, process };
  }
}

const kindOfCode = new Map<number | undefined, FailureKind>([
  [exitCodes.cannotListen, 'cannot-listen'],
  [exitCodes.directory, 'directory-refused'],
]);

/** @throws CommandFailure if the first run of the process never listened */
async function requireStarted({ name, startFailure }: SupervisedProcess): Promise<void> {
  const exit = await startFailure;
  if (exit === undefined) return;
  const kind = kindOfCode.get(exit.exitCode) ?? 'internal';
  const remedy = kind === 'cannot-listen' ? '; choose other ports with --port' : '';
  throw new CommandFailure({
    kind,
    message: `${name} failed to start: ${exit.reason ?? exit.description}${remedy}`,
  });
}
