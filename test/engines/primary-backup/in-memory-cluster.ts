import { BaseClerk } from '../../../src/client/base-clerk.js';
import { RoundRobinSelector } from '../../../src/client/endpoints/round-robin-selector.js';
import {
  serverAddress,
  serverIncarnation,
  viewServiceIncarnation,
  type ServerAddress,
} from '../../../src/engines/primary-backup/ids.js';
import type { BackupLink } from '../../../src/engines/primary-backup/messages.js';
import { ViewServer } from '../../../src/engines/primary-backup/view-server.js';
import { defaultSessionParameters } from '../../../src/state/limits.js';
import { PrimaryBackupServer } from '../../../src/replica/primary-backup-server.js';
import type { Call } from '../../../src/rpc/call.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { FakeClock } from '../../support/fake-clock.js';
import { execute } from '../../support/execute.js';
import type { Request } from '../../../src/state/operation.js';

/** The name of the view service in `disconnect`. */
export const viewService = 'views';
export const pingIntervalMs = 100;

/** One process of a server. */
interface Process {
  readonly server: PrimaryBackupServer;
  isRunning: boolean;
}

/** A call, because the compiler assumes that the property does not change across an await. */
const isRunning = (process: Process): boolean => process.isRunning;

const unreachable = (): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'UNKNOWN', message: 'unreachable' });

/** A view service, primary/backup servers and clerks in one process, on a fake clock and a network without latency. */
export class InMemoryCluster {
  readonly clock = new FakeClock();
  readonly addresses: readonly ServerAddress[];
  /** The errors that stopped servers. */
  readonly failures: unknown[] = [];
  pingCount = 0;
  transferCount = 0;
  viewServer: ViewServer;
  readonly #random = seededRandom(7);
  readonly #processes = new Map<ServerAddress, Process>();
  readonly #disconnected = new Set<string>();

  constructor(serverCount: number) {
    this.addresses = Array.from({ length: serverCount }, (_, index) => serverAddress(`s${index + 1}`));
    this.viewServer = this.#newViewServer();
    for (const address of this.addresses) this.start(address);
  }

  server(address: ServerAddress): PrimaryBackupServer {
    return this.#process(address).server;
  }

  /** Starts a server without state. */
  start(address: ServerAddress): void {
    const process: Process = { server: this.#newServer(address, () => process), isRunning: true };
    this.#processes.set(address, process);
    process.server.start();
  }

  crash(address: ServerAddress): void {
    const process = this.#process(address);
    if (!process.isRunning) return;
    process.isRunning = false;
    process.server.close().catch(() => undefined);
  }

  /** Loses all messages in this direction until `reconnectAll`. */
  disconnect(from: string, to: string): void {
    this.#disconnected.add(`${from}>${to}`);
  }

  reconnectAll(): void {
    this.#disconnected.clear();
  }

  restartViewService(): void {
    this.viewServer.close();
    this.viewServer = this.#newViewServer();
  }

  close(): void {
    for (const address of this.addresses) this.crash(address);
    this.viewServer.close();
  }

  clerk(): BaseClerk {
    const links = this.addresses.map((address) => ({
      address,
      execute: this.#call('clerk', address, () => {
        const { server } = this.#process(address);
        return (request: Request, signal: AbortSignal) => execute(server, request, signal);
      }),
      close: () => undefined,
    }));
    return new BaseClerk({
      selector: new RoundRobinSelector(links, this.#random),
      attemptTimeoutMs: 1000,
      sequenceWindow: defaultSessionParameters.sequenceWindow,
      clock: this.clock,
    });
  }

  async advance(ms: number): Promise<void> {
    const endMs = this.clock.now() + ms;
    this.clock.timer(ms, () => undefined);
    await this.clock.runUntil(() => this.clock.now() >= endMs, ms);
  }

  async until(condition: () => boolean, limitMs: number): Promise<void> {
    await this.clock.runUntil(condition, limitMs);
  }

  #newViewServer(): ViewServer {
    const viewServer = new ViewServer({
      incarnation: viewServiceIncarnation(this.#random.hex(16)),
      clock: this.clock,
      logger: silentLogger,
      pingIntervalMs,
      deadPings: 5,
    });
    viewServer.start();
    return viewServer;
  }

  #newServer(address: ServerAddress, process: () => Process): PrimaryBackupServer {
    const isCallerRunning = () => process().isRunning;
    const ping = this.#call(
      address,
      viewService,
      () => (request: Parameters<ViewServer['handlePing']>[0]) => {
        this.pingCount += 1;
        return Promise.resolve(this.viewServer.handlePing(request));
      },
      isCallerRunning,
    );
    return new PrimaryBackupServer({
      id: 0,
      address,
      peerAddress: address,
      incarnation: serverIncarnation(this.#random.hex(16)),
      viewService,
      viewLink: { ping },
      openLink: (to) => this.#link(address, to, isCallerRunning),
      sessionParameters: defaultSessionParameters,
      pingIntervalMs,
      roundTimeoutMs: 1000,
      clock: this.clock,
      random: this.#random,
      logger: silentLogger,
      onFailure: (error) => this.failures.push(error),
    });
  }

  #link(from: ServerAddress, to: ServerAddress, isCallerRunning: () => boolean): BackupLink {
    const transfer = (...request: Parameters<BackupLink['pullState']>) =>
      this.#transfer(from, to, isCallerRunning, ...request);
    return {
      forward: this.#call(
        from,
        to,
        () => {
          const { replica } = this.server(to);
          return (forward) => Promise.resolve(replica.handleForward(forward));
        },
        isCallerRunning,
      ),
      pullState: transfer,
      execute: this.#call(
        from,
        to,
        () => (commands, signal) => this.server(to).replica.handleExecute(commands, signal),
        isCallerRunning,
      ),
      close: () => undefined,
    };
  }

  async *#transfer(
    from: ServerAddress,
    to: ServerAddress,
    isCallerRunning: () => boolean,
    ...[senderView, { signal }]: Parameters<BackupLink['pullState']>
  ): ReturnType<BackupLink['pullState']> {
    const process = this.#process(to);
    if (!this.#isConnected(from, to) || !process.isRunning) throw unreachable();
    this.transferCount += 1;
    await this.clock.sleep(0);
    for await (const chunk of process.server.replica.handlePull(senderView, signal)) {
      if (!this.#isConnected(to, from)) throw unreachable();
      await this.clock.sleep(0);
      if (!isRunning(process) || !isCallerRunning() || signal.aborted) throw unreachable();
      yield chunk;
    }
  }

  #call<Request, Reply>(
    from: string,
    to: string,
    handler: () => (request: Request, signal: AbortSignal) => Promise<Reply>,
    isCallerRunning: () => boolean = () => true,
  ): Call<Request, Reply> {
    return (request, { timeoutMs, signal }) =>
      new Promise<Reply>((resolve, reject) => {
        const ended = new AbortController();
        const end = (settle: () => void) => {
          if (ended.signal.aborted) return;
          ended.abort();
          timeout.cancel();
          signal?.removeEventListener('abort', cancel);
          if (isCallerRunning()) settle();
        };
        const fail = (code: 'CANCELLED' | 'DEADLINE_EXCEEDED') =>
          end(() => reject(new CallError({ code, reason: 'UNKNOWN', message: code })));
        const cancel = () => fail('CANCELLED');
        const timeout = this.clock.timer(timeoutMs, () => fail('DEADLINE_EXCEEDED'));
        if (signal?.aborted) cancel();
        signal?.addEventListener('abort', cancel);
        const respond = (process: Process | undefined, settle: () => void) => {
          if (process?.isRunning === false || !this.#isConnected(to, from)) return;
          this.clock.timer(0, () => end(settle));
        };
        const arrive = () => {
          const process = to === viewService ? undefined : this.#process(serverAddress(to));
          if (process?.isRunning === false) {
            this.clock.timer(0, () => end(() => reject(unreachable())));
            return;
          }
          handler()(request, ended.signal).then(
            (reply) => respond(process, () => resolve(reply)),
            (error: unknown) =>
              respond(process, () => reject(error instanceof Error ? error : new Error(String(error)))),
          );
        };
        if (this.#isConnected(from, to)) this.clock.timer(0, arrive);
      });
  }

  #isConnected(from: string, to: string): boolean {
    return !this.#disconnected.has(`${from}>${to}`);
  }

  #process(address: ServerAddress): Process {
    const process = this.#processes.get(address);
    if (process === undefined) throw new RangeError(`there is no server ${address}`);
    return process;
  }
}
