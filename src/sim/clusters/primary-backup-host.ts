import type { ServerAddress } from '../../engines/primary-backup/ids.js';
import type { BackupLink, Forward, SenderView, StateChunk } from '../../engines/primary-backup/messages.js';
import type { PrimaryBackupServer } from '../../replica/primary-backup-server.js';
import type { Machine } from '../core/machine.js';
import type { SimulatedProcess } from '../core/process.js';
import type { PrimaryBackupMonitor, ServerObservation } from '../monitors/primary-backup.js';
import { remoteCall, remoteStream } from '../network/calls.js';
import type { Network } from '../network/network.js';
import type { ClientEnds } from './api-transport.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Random } from '../../runtime/random.js';
import { SimulatedApi } from './api.js';

interface Running {
  readonly server: PrimaryBackupServer;
  readonly api: SimulatedApi;
  readonly process: SimulatedProcess;
}

/** A process on a host that calls a server. */
export interface Caller {
  readonly network: Network;
  readonly from: string;
  readonly caller: SimulatedProcess;
}

/**
 * A machine, its primary/backup server, and the simulated connections to it. Every call is reported to the monitor.
 */
export class PrimaryBackupHost {
  readonly address: ServerAddress;
  readonly machine: Machine;
  readonly #monitor: PrimaryBackupMonitor;
  #started: Running | undefined;

  constructor(address: ServerAddress, machine: Machine, monitor: PrimaryBackupMonitor) {
    this.address = address;
    this.machine = machine;
    this.#monitor = monitor;
  }

  /** The running server; undefined if there is none. */
  get server(): PrimaryBackupServer | undefined {
    return this.#running?.server;
  }

  /** The most recent server, even if it has ended. */
  get lastServer(): PrimaryBackupServer | undefined {
    return this.#started?.server;
  }

  onStarted(server: PrimaryBackupServer, process: SimulatedProcess, random: Random): void {
    this.#started = { server, process, api: new SimulatedApi(server, process.clock, random) };
  }

  /** The server has executed commands or confirmed reads as the primary. */
  onExecuted(): void {
    const running = this.#running;
    if (running !== undefined) this.#monitor.onExecuted(this.#observe(running));
  }

  checkInvariants(): void {
    const running = this.#running;
    if (running !== undefined) this.#monitor.check(this.#observe(running));
  }

  /** Connection from another server. */
  backupLink(caller: Caller): BackupLink {
    return {
      forward: remoteCall({
        ...this.#endpoints(caller),
        name: 'forward',
        handle: (forward: Forward) => {
          const running = this.#runningServer();
          const answer = running.server.replica.handleForward(forward);
          this.#monitor.onForwardReply(this.#observe(running), forward, answer);
          return Promise.resolve(answer);
        },
        mayDuplicate: true,
      }),
      pullState: remoteStream({
        ...this.#endpoints(caller),
        name: 'pull-state',
        handle: (senderView: SenderView, signal) => this.#transferState(senderView, signal),
      }),
      execute: remoteCall({
        ...this.#endpoints(caller),
        name: 'execute-at-primary',
        handle: (commands: readonly Uint8Array[], signal) =>
          this.#runningServer().server.replica.handleExecute(commands, signal),
        mayDuplicate: true,
      }),
      close: () => undefined,
    };
  }

  /** Connection from a client, for `clientConnection` or `clerkConnection`. */
  clientEnds(caller: Caller): ClientEnds {
    return { ...this.#endpoints(caller), api: () => this.#runningServer().api, hasEtcd: false };
  }

  get #running(): Running | undefined {
    return this.#started?.process === this.machine.process ? this.#started : undefined;
  }

  async *#transferState(senderView: SenderView, signal: CancelSignal): AsyncIterable<StateChunk> {
    const running = this.#runningServer();
    let chunks = 0;
    for await (const chunk of running.server.replica.handlePull(senderView, signal)) {
      if (chunks === 0) this.#monitor.onStateTransfer(this.#observe(running));
      chunks += 1;
      yield chunk;
    }
  }

  #endpoints(caller: Caller) {
    return { ...caller, to: this.address, callee: () => this.#running?.process };
  }

  #runningServer(): Running {
    if (this.#running === undefined) throw new RangeError(`no server is running at ${this.address}`);
    return this.#running;
  }

  #observe({ server, process }: Running): ServerObservation {
    const { membership, state } = server.replica;
    return {
      address: this.address,
      process: process.name,
      view: membership.view,
      role: membership.role,
      applied: state.applied,
      get digest() {
        return server.status().digest;
      },
    };
  }
}
