import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import {
  startPrimaryBackup,
  type Clerk,
  type ClerkOptions,
  type RunningReplica,
  type StartPrimaryBackupOptions,
} from '../../../../src/index.js';
import type { Random } from '../../../../src/runtime/random.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { CountedClerk } from '../counted-clerk.js';
import { noAttemptTimeoutMs, withCluster } from '../key-value-cluster.js';
import { ownStream } from '../random-choices.js';
import { FaultTally } from '../fault-tally.js';
import { ReceiverFaults } from '../receiver-faults.js';
import type { Observed } from '../report.js';
import { eventually } from '../wait-until.js';
import { socketDirectory } from '../../../support/socket-directory.js';
import { WatchedViewService } from './service-watch.js';

export interface PrimaryBackupClusterOptions {
  readonly serverCount: number;
  /** Seeds the faults. */
  readonly random: Random;
  /** Ping intervals until the view service considers a silent server dead. Default: five, as in the lab. */
  readonly deadPings?: number;
}

/** Options of a server in addition to its address and the view service. */
export type ServerOptions = Partial<Omit<StartPrimaryBackupOptions, 'address' | 'onFailure'>>;

/** A view with server numbers instead of addresses. */
export interface NumberedView {
  readonly viewNumber: number;
  readonly primary: number | undefined;
  readonly backup: number | undefined;
  readonly isAcknowledged: boolean;
}

const labDeadPings = 5;
/** For tests in which no server may be considered dead because it is slow, or while it restarts. */
export const manyDeadPings = 30;

/**
 * A view service and primary/backup servers, numbered from 0, on local sockets. An unreliable server loses requests of
 * clients, forwards and transfers, as in the lab. The view service is always reliable.
 */
export class PrimaryBackupCluster implements Observed {
  readonly peerCount: number;
  readonly faults = { tally: new FaultTally() };
  #operationCount = 0;
  /** RPCs received by earlier processes of the view service. */
  #endedViewRpcs = 0;
  readonly #receivers: readonly ReceiverFaults[];
  readonly #running = new Map<number, RunningReplica>();
  readonly #killed = new Map<number, Promise<void>>();
  readonly #clerks = new Set<Clerk>();
  /** The errors that stopped servers. */
  readonly #failures: Error[] = [];

  private constructor(
    private readonly directory: string,
    private viewService: WatchedViewService,
    private readonly deadPings: number,
    { serverCount, random }: PrimaryBackupClusterOptions,
  ) {
    this.peerCount = serverCount;
    this.#receivers = this.servers.map(() => new ReceiverFaults(ownStream(random), this.faults.tally));
  }

  /** Starts the view service only. */
  static async start(options: PrimaryBackupClusterOptions): Promise<PrimaryBackupCluster> {
    const directory = await socketDirectory('synod-cluster-');
    const { deadPings = labDeadPings } = options;
    const viewService = await WatchedViewService.start(`unix:${join(directory, 'view.sock')}`, deadPings);
    return new PrimaryBackupCluster(directory, viewService, deadPings, options);
  }

  /** Runs `body` with a new cluster, and closes it afterwards. */
  static with(
    options: PrimaryBackupClusterOptions,
    body: (cluster: PrimaryBackupCluster) => Promise<void>,
  ): Promise<void> {
    return withCluster(PrimaryBackupCluster.start(options), body);
  }

  /** Number of RPCs accepted by the view service and all servers. */
  get rpcCount(): number {
    return this.#receivers.reduce((sum, { rpcCount }) => sum + rpcCount, this.viewRpcCount);
  }

  /** Number of RPCs received by all processes of the view service. */
  get viewRpcCount(): number {
    return this.#endedViewRpcs + this.viewService.rpcCount;
  }

  /** Number of calls made by the clerks. */
  get operationCount(): number {
    return this.#operationCount;
  }

  /** The numbers of all servers. */
  get servers(): readonly number[] {
    return Array.from({ length: this.peerCount }, (_, server) => server);
  }

  /** The current view. */
  get view(): NumberedView {
    const { viewNumber, primary, backup, isAcknowledged } = this.viewService.view;
    return { viewNumber, primary: this.#numberOf(primary), backup: this.#numberOf(backup), isAcknowledged };
  }

  /** Why no next view can start, as reported by the view service. */
  get unavailableReason(): string {
    return this.viewService.view.trouble;
  }

  path(name: string): string {
    return join(this.directory, `${name}.sock`);
  }

  /** The name of a server in views. */
  address(server: number): string {
    return `unix:${this.path(String(server))}`;
  }

  server(server: number): RunningReplica {
    const running = this.#running.get(server);
    if (running === undefined) throw new RangeError(`there is no server ${server} that runs`);
    return running;
  }

  isRunning(server: number): boolean {
    return this.#running.has(server);
  }

  /** Starts a server without state and without faults, also after it was killed. */
  async startServer(server: number, options: ServerOptions = {}): Promise<void> {
    await this.#killed.get(server);
    const receiver = this.#receiver(server);
    this.setUnreliable(server, false);
    const running = await startPrimaryBackup({
      viewService: this.viewService.address,
      ...options,
      address: this.address(server),
      injectFault: (path) => {
        options.injectFault?.(path);
        return receiver.injectFault(path);
      },
      onFailure: (cause) => this.#failures.push(new Error(`server ${server} stopped itself`, { cause })),
    });
    this.#running.set(server, running);
  }

  /** Stops a server abruptly. Its state is lost. */
  kill(server: number): void {
    const running = this.server(server);
    this.#running.delete(server);
    this.#killed.set(server, running.close());
  }

  setUnreliable(server: number, unreliable: boolean): void {
    this.#receiver(server).unreliable = unreliable;
    this.faults.tally.set(
      'loss',
      this.#receivers.some((receiver) => receiver.unreliable),
    );
  }

  /** Makes a server discard all RPCs of these methods; an empty list ends that. */
  loseAt(server: number, ...methods: readonly string[]): void {
    this.#receiver(server).lostMethods = new Set(methods);
    this.faults.tally.set(
      'loss of a method',
      this.#receivers.some(({ lostMethods }) => lostMethods.size > 0),
    );
  }

  /**
   * Creates a clerk that finds the primary through the view service. Closed with the cluster.
   * @param attemptTimeoutMs timeout of one attempt; default: none, as in the lab. Without it, a call to a primary that is
   * cut off from the view service waits forever. A killed server or a view change ends the attempt in any case.
   */
  clerk(attemptTimeoutMs = noAttemptTimeoutMs): Clerk {
    return this.#clerk({ viewService: this.viewService.address, attemptTimeoutMs });
  }

  /** Runs `body` with a clerk that behaves as in the lab, and closes the clerk afterwards. */
  async withClerk<Value>(body: (clerk: Clerk) => Promise<Value>): Promise<Value> {
    const clerk = this.clerk();
    try {
      return await body(clerk);
    } finally {
      await clerk.close();
      this.#clerks.delete(clerk);
    }
  }

  /** Creates a clerk for one server, independent of the view. Closed with the cluster. */
  clerkAt(server: number): Clerk {
    return this.#clerk({ endpoints: [this.address(server)] });
  }

  /** Resolves when the view has exactly these members. */
  untilView(primary: number, backup: number | undefined): Promise<void> {
    return eventually(`a view with primary ${primary} and backup ${backup}`, () => {
      const { view } = this;
      return view.primary === primary && view.backup === backup;
    });
  }

  /** Resolves when the view has a running primary and a running backup with the state, so that any server may fail. */
  untilRedundant(): Promise<void> {
    return eventually('primary and backup have the state', () => {
      const { primary, backup, isAcknowledged } = this.view;
      const areRunning = [primary, backup].every((server) => server !== undefined && this.isRunning(server));
      return areRunning && isAcknowledged && this.viewService.view.isBackupReady;
    });
  }

  /** Resolves when a server has received the current view or a later one. */
  untilHeard(server: number): Promise<void> {
    const { viewNumber } = this.view;
    return eventually(`server ${server} receives view ${viewNumber}`, () => {
      return (this.server(server).status().view?.viewNumber ?? -1) >= viewNumber;
    });
  }

  /** Resolves when the primary accepts requests and its backup, if any, has the state. */
  untilSettled(): Promise<void> {
    return eventually('primary and backup do their parts', () => this.#isSettled());
  }

  /**
   * Expects that primary and backup have equal states, with no request in flight.
   * @throws Error if the states differ or a server has stopped itself
   */
  async expectAgreement(): Promise<void> {
    await this.untilSettled();
    this.#throwFailure();
    const { primary, backup } = this.view;
    if (primary === undefined || backup === undefined) return;
    const [first, second] = [this.server(primary).status(), this.server(backup).status()];
    expect(second.log.applied, 'applied by the backup').to.equal(first.log.applied);
    expect(second.digest, 'digest of the backup').to.equal(first.digest);
  }

  /** Restarts the view service at the same address. */
  async restartViewService(): Promise<void> {
    const { address } = this.viewService;
    await this.viewService.close();
    this.#endedViewRpcs += this.viewService.rpcCount;
    this.viewService = await WatchedViewService.start(address, this.deadPings);
  }

  /** @throws Error if a server stopped itself, even if clients did not notice it */
  async close(): Promise<void> {
    for (const receiver of this.#receivers) receiver.unreliable = false;
    await Promise.all([...this.#clerks].map((clerk) => clerk.close()));
    for (const server of [...this.#running.keys()]) this.kill(server);
    await Promise.all(this.#killed.values());
    await this.viewService.close();
    await rm(this.directory, { recursive: true, force: true });
    this.#throwFailure();
  }

  #clerk(options: ClerkOptions): Clerk {
    const clerk = new CountedClerk({ ...options, timeoutMs: hangLimitMs }, () => (this.#operationCount += 1));
    this.#clerks.add(clerk);
    return clerk;
  }

  #isSettled(): boolean {
    const { primary, backup, isAcknowledged } = this.view;
    if (primary === undefined || !isAcknowledged || !this.isRunning(primary)) return false;
    const { log, serving, view } = this.server(primary).status();
    if (!serving || log.held > 0 || log.queuedCommands > 0) return false;
    if (view?.viewNumber !== this.view.viewNumber) return false;
    if (backup === undefined) return true;
    return this.viewService.view.isBackupReady && this.isRunning(backup) && this.#holdsState(backup);
  }

  #holdsState(backup: number): boolean {
    const { serving, view } = this.server(backup).status();
    return serving && view?.role === 'backup' && view.viewNumber === this.view.viewNumber;
  }

  #numberOf(address: string | undefined): number | undefined {
    return address === undefined
      ? undefined
      : this.servers.find((server) => this.address(server) === address);
  }

  #receiver(server: number): ReceiverFaults {
    const receiver = this.#receivers[server];
    if (receiver === undefined) throw new RangeError(`there is no server ${server}`);
    return receiver;
  }

  #throwFailure(): void {
    const [failure] = this.#failures;
    if (failure !== undefined) throw failure;
  }
}
