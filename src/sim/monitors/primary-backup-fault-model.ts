import type { ServerAddress } from '../../engines/primary-backup/ids.js';
import type { View } from '../../engines/primary-backup/view-state-machine.js';

/** The current view at the view service. */
export interface ViewObservation {
  readonly view: View;
  readonly isAcknowledged: boolean;
  readonly isBackupReady: boolean;
}

/** Time of a server's last ping, and the process that sent it. */
interface LastPing {
  readonly process: string;
  readonly atMs: number;
}

/** Processes that hold the data of a view, by server address. */
interface Holders {
  readonly viewNumber: number;
  readonly processes: ReadonlyMap<ServerAddress, string>;
}

/**
 * Determines from arriving pings and ended processes whether the faults are within the fault model of primary/backup:
 * after one holder of the data fails, the second must survive until a new view is acknowledged and its backup has the
 * state. A process counts as failed if it has ended or if its pings have not arrived for the ping timeout. The
 * decisions of the view service are not consulted.
 */
export class PrimaryBackupFaultModel {
  readonly #pingTimeoutMs: number;
  readonly #lastPings = new Map<ServerAddress, LastPing>();
  readonly #ended = new Set<string>();
  #holders: Holders = { viewNumber: 0, processes: new Map() };
  /** Failed data holders since the view was last fully replicated, with the reason. */
  readonly #failed = new Map<string, string>();
  #exceeded: string | undefined;

  /** @param pingTimeoutMs the view service never declares a server dead before this time without a ping */
  constructor(pingTimeoutMs: number) {
    this.#pingTimeoutMs = pingTimeoutMs;
  }

  /** How the faults exceeded the model; undefined while they are within it. */
  get exceeded(): string | undefined {
    return this.#exceeded;
  }

  /** Records a ping. Call `update` before it with the old view, and after it with the new view. */
  onPing(server: ServerAddress, ping: LastPing): void {
    // A delayed ping of an ended process says nothing about its successor.
    if (!this.#ended.has(ping.process)) this.#lastPings.set(server, ping);
  }

  onProcessEnd(process: string): void {
    this.#ended.add(process);
  }

  /** Updates the failures up to now, given the current view. */
  update(observation: ViewObservation, nowMs: number): void {
    // Servers declared dead are missing from the new view, so failures are detected before the switch.
    this.#detectFailures(nowMs);
    this.#holders = this.#holdersOf(observation);
    this.#detectFailures(nowMs);
    if (this.isReplicated(observation, nowMs)) this.#failed.clear();
  }

  /** Whether two live processes hold the data of this view. */
  isReplicated({ view, isAcknowledged, isBackupReady }: ViewObservation, nowMs: number): boolean {
    const { viewNumber, processes } = this.#holders;
    if (!isAcknowledged || !isBackupReady || processes.size < 2 || viewNumber !== view.viewNumber)
      return false;
    return [...processes].every(([server, process]) => this.isAlive(server, process, nowMs));
  }

  /** Whether this process has not failed. */
  isAlive(server: ServerAddress, process: string, nowMs: number): boolean {
    return this.#failureOf(server, process, nowMs) === undefined;
  }

  #detectFailures(nowMs: number): void {
    const { viewNumber, processes } = this.#holders;
    for (const [server, process] of processes) {
      const failure = this.#failureOf(server, process, nowMs);
      if (failure === undefined || this.#failed.has(process)) continue;
      const [first] = this.#failed.values();
      if (first !== undefined) this.#exceeded ??= `${first}, and then ${failure} in view ${viewNumber}`;
      this.#failed.set(process, failure);
    }
  }

  #holdersOf({ view, isBackupReady }: ViewObservation): Holders {
    const { viewNumber, primary, backup } = view;
    const known = this.#holders.processes;
    const processes = new Map<ServerAddress, string>();
    const add = (server: ServerAddress | undefined, isKnown: boolean) => {
      if (server === undefined) return;
      const process = (isKnown ? known.get(server) : undefined) ?? this.#lastPings.get(server)?.process;
      if (process !== undefined) processes.set(server, process);
    };
    // A primary received the data in the previous view, a backup in the current one.
    add(primary, true);
    if (isBackupReady) add(backup, viewNumber === this.#holders.viewNumber);
    return { viewNumber, processes };
  }

  #failureOf(server: ServerAddress, process: string, nowMs: number): string | undefined {
    if (this.#ended.has(process)) return `${process} exited`;
    const ping = this.#lastPings.get(server);
    if (ping?.process === process && nowMs - ping.atMs <= this.#pingTimeoutMs) return undefined;
    return `${process} stopped pinging`;
  }
}
