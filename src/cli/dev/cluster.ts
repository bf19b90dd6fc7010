import { setTimeout as sleep } from 'node:timers/promises';
import { realClock } from '../../nodejs/clock.js';
import { CommandFailure, exitCodes, type FailureKind } from '../errors.js';
import { peerAddressOf } from '../../server/addresses.js';
import { StatusClient } from '../../status/client.js';
import type { DevPlan, SparePlan } from './plan.js';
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
    const { addresses, spares } = this.#options.plan;
    this.#replicas = [
      ...addresses.map((address, index) => this.#startFounder(index + 1, address)),
      ...spares.filter(({ isNew }) => !isNew).map((spare) => this.#startSpare(spare)),
    ];
    await Promise.all(this.#replicas.map(({ process }) => requireStarted(process)));
  }

  /** Starts the new spares one after the other, and yields each when it has joined. The cluster must be ready. @throws CommandFailure */
  async *joinSpares(): AsyncGenerator<DevReplica> {
    for (const spare of this.#options.plan.spares) {
      if (!spare.isNew || this.#stopping.signal.aborted) continue;
      const replica = this.#startSpare(spare);
      this.#replicas = [...this.#replicas, replica];
      await requireStarted(replica.process);
      yield replica;
    }
  }

  /** Resolves to true once the cluster is ready, or to false after `signal` aborts. */
  async waitUntilReady(signal: AbortSignal): Promise<boolean> {
    const replicas = this.#replicas.map(({ process }) => ({
      process,
      client: new StatusClient(peerAddressOf(process.address), this.#options.plan.peerCredentials),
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

  #startFounder(id: number, address: string): DevReplica {
    const starts: ('first' | 'restart')[] = ['first'];
    return this.#startReplica(
      `replica ${id}`,
      address,
      () => this.#options.plan.serveCommandLine(id, starts.pop() ?? 'restart'),
      id,
    );
  }

  #startSpare({ address, commandLine }: SparePlan): DevReplica {
    return this.#startReplica(`replica at ${address}`, address, () => commandLine);
  }

  /** A spare gets its id from the cluster, and another one after it has lost its directory. */
  #startReplica(
    name: string,
    address: string,
    commandLine: () => readonly string[],
    firstId = 0,
  ): DevReplica {
    const { plan, onReplicaExit, onReplicaRestarted } = this.#options;
    const runs: ServerProcess[] = [];
    const replica: DevReplica = {
      get id() {
        return runs.findLast(({ id }) => id !== undefined)?.id ?? firstId;
      },
      process: new SupervisedProcess({
        name,
        address,
        mayRestart: plan.mayRestart,
        start: () => {
          const run = new ServerProcess(commandLine());
          runs.push(run);
          return run;
        },
        clock: realClock,
        onExit: (_, exit, action) => onReplicaExit(replica, exit, action),
        onRestarted: () => onReplicaRestarted(replica),
      }),
    };
    return replica;
  }
}

const kindOfCode = new Map<number | undefined, FailureKind>([
  [exitCodes.cannotListen, 'cannot-listen'],
  [exitCodes.storage, 'storage-failed'],
  [exitCodes.directory, 'directory-refused'],
]);

/** Ctrl-C has reached a child before it had left the process group. This process may see its own signal only later. */
export class StartInterrupted extends Error {}

/** @throws CommandFailure if the first run of the process never listened; StartInterrupted */
async function requireStarted({ name, startFailure }: SupervisedProcess): Promise<void> {
  const exit = await startFailure;
  if (exit === undefined) return;
  if (exit.description === 'killed by SIGINT') throw new StartInterrupted();
  const kind = kindOfCode.get(exit.exitCode) ?? 'internal';
  const remedy = kind === 'cannot-listen' ? '; choose other ports with --port' : '';
  throw new CommandFailure({
    kind,
    message: `${name} failed to start: ${exit.reason ?? exit.description}${remedy}`,
  });
}
