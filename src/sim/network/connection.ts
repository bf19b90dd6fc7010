import { connectionLimits } from '../../rpc/connect.js';
import type { SimulatedEvent, VirtualTime } from '../core/virtual-time.js';
import type { SimulatedProcess } from '../core/process.js';

/** A link from one host to another, in one direction. */
export interface DirectedLink {
  readonly from: string;
  readonly to: string;
  /** Name of the messages on the link, for the trace. */
  readonly name: string;
  /** The request that the message answers, for the recording. */
  readonly request?: unknown;
}

/** The network below the connections. */
interface Links {
  readonly counts: { retransmitted: number };
  isBlocked(from: string, to: string): boolean;
  losesPacket(link: DirectedLink): boolean;
  isTooLarge(link: DirectedLink, message: unknown): boolean;
  /** Whether messages pass in both directions. */
  isConnected(one: string, other: string): boolean;
}

const firstRetransmissionMs = 200;

/** Calls `attempt` until it returns true. As in TCP, each wait is twice as long as the one before. */
function retransmit(time: VirtualTime, attempt: () => boolean, waitMs = firstRetransmissionMs): void {
  time.schedule(time.nowMs + waitMs, () => {
    if (!attempt()) retransmit(time, attempt, 2 * waitMs);
  });
}

/** A message that was sent while its link was blocked. */
interface WaitingMessage {
  readonly link: DirectedLink;
  readonly resend: () => void;
}

export interface ConnectionOptions {
  readonly network: Links;
  readonly time: VirtualTime;
  readonly caller: SimulatedProcess;
  readonly callee: SimulatedProcess;
}

/**
 * A connection as TCP and `rpc/connect.ts` treat it. A message that meets a blocked link arrives with a later retransmission, even
 * if the link is restored before. The caller breaks the connection if that takes too long.
 */
export class Connection {
  readonly callee: SimulatedProcess;
  readonly #options: ConnectionOptions;
  readonly #breakListeners = new Set<() => void>();
  /** When the lost packet of a host will have been sent successfully. */
  readonly #stalledUntilMs = new Map<string, number>();
  #waiting: WaitingMessage[] = [];
  #timeout: SimulatedEvent | undefined;
  #isBroken = false;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.callee = options.callee;
  }

  get isBroken(): boolean {
    return this.#isBroken;
  }

  /** Calls `listener` in the caller's process when the connection breaks. Returns a function that removes the listener. */
  onBreak(listener: () => void): () => void {
    this.#breakListeners.add(listener);
    return () => this.#breakListeners.delete(listener);
  }

  /**
   * Returns whether a message meets a blocked link, or must wait for an earlier one that did. Calls `resend` then at the first
   * retransmission that finds the link restored.
   */
  holdIfStalled(link: DirectedLink, resend: () => void): boolean {
    const { network, time, caller } = this.#options;
    const isFirst = !this.#waiting.some((message) => message.link.from === link.from);
    if (isFirst && !network.isBlocked(link.from, link.to)) return false;
    if (this.#isBroken) return true;
    network.counts.retransmitted += 1;
    this.#waiting.push({ link, resend });
    if (this.#timeout !== undefined) return true;
    this.#timeout = caller.after(connectionLimits.silenceMs, () => this.#break());
    retransmit(time, () => this.#resend());
    return true;
  }

  /**
   * Draws how long a message waits for a lost packet: its own, or an earlier one, whose retransmission it then shares. The wait is
   * infinite for a packet that is too large for the link.
   */
  drawStallMs(link: DirectedLink, message: unknown): number {
    const { network, time, caller } = this.#options;
    const remainingMs = (this.#stalledUntilMs.get(link.from) ?? 0) - time.nowMs;
    if (remainingMs > 0) return remainingMs;
    const { silenceMs } = connectionLimits;
    let stallMs = network.isTooLarge(link, message) ? Infinity : 0;
    while (stallMs <= silenceMs && network.losesPacket(link)) stallMs = 2 * stallMs + firstRetransmissionMs;
    if (stallMs === 0) return 0;
    network.counts.retransmitted += 1;
    this.#stalledUntilMs.set(link.from, time.nowMs + stallMs);
    if (stallMs > silenceMs) caller.after(silenceMs, () => this.#break());
    return stallMs;
  }

  /** Returns whether no message waits any more. */
  #resend(): boolean {
    const { network } = this.#options;
    const restored = this.#waiting.filter(({ link }) => !network.isBlocked(link.from, link.to));
    this.#waiting = this.#waiting.filter((message) => !restored.includes(message));
    for (const { resend } of restored) resend();
    if (this.#waiting.length > 0) return false;
    if (this.#timeout !== undefined) this.#timeout.isCancelled = true;
    this.#timeout = undefined;
    return true;
  }

  #break(): void {
    if (this.#isBroken) return;
    this.#isBroken = true;
    this.#waiting = [];
    for (const listener of [...this.#breakListeners]) listener();
  }
}

/** The connections of all processes. Each process has at most one to another process. */
export class Connections {
  readonly #byCaller = new WeakMap<SimulatedProcess, Map<string, Connection>>();

  constructor(
    private readonly network: Links,
    private readonly time: VirtualTime,
  ) {}

  /**
   * Calls `onConnected` with the connection of the caller to the callee, at once if there is one or the link is whole. Otherwise
   * opens one, and calls `onFailed` if that takes too long.
   */
  connect(
    { from, to }: DirectedLink,
    caller: SimulatedProcess,
    callee: SimulatedProcess,
    onConnected: (connection: Connection) => void,
    onFailed: () => void,
  ): void {
    const open = (): boolean => {
      const connection = this.#existing(caller, callee, to) ?? this.#open(from, to, caller, callee);
      if (connection !== undefined) onConnected(connection);
      return connection !== undefined;
    };
    const { connectMs, attemptMs } = connectionLimits;
    const startMs = this.time.nowMs;
    const attempt = () => {
      if (open()) return;
      if (this.time.nowMs - startMs < connectMs) caller.after(attemptMs, attempt);
      else onFailed();
    };
    attempt();
  }

  /** Calls `run` when the link is whole: at once, or at a retransmission. */
  whenRestored({ from, to }: DirectedLink, run: () => void): void {
    const attempt = (): boolean => {
      if (this.network.isBlocked(from, to)) return false;
      run();
      return true;
    };
    if (!attempt()) retransmit(this.time, attempt);
  }

  #existing(caller: SimulatedProcess, callee: SimulatedProcess, to: string): Connection | undefined {
    const connection = this.#byCaller.get(caller)?.get(to);
    return connection?.callee === callee && !connection.isBroken ? connection : undefined;
  }

  #open(
    from: string,
    to: string,
    caller: SimulatedProcess,
    callee: SimulatedProcess,
  ): Connection | undefined {
    const { network, time } = this;
    if (!network.isConnected(from, to)) return undefined;
    const connection = new Connection({ network, time, caller, callee });
    const connections = this.#byCaller.get(caller) ?? new Map<string, Connection>();
    this.#byCaller.set(caller, connections.set(to, connection));
    return connection;
  }
}
