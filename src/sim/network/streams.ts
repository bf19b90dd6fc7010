import type { Duplex, DuplexEvents, OpenDuplex } from '../../rpc/call.js';
import { connectionLimits } from '../../rpc/connect.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Connection, DirectedLink } from './connection.js';
import type { Network } from './network.js';

/** A bidirectional stream between processes on two hosts. */
export interface RemoteDuplex<Message> extends DirectedLink {
  readonly network: Network;
  readonly caller: SimulatedProcess;
  /** The process that listens on the other host; undefined if there is none. */
  readonly callee: () => SimulatedProcess | undefined;
  /** Accepts the stream in the callee's process when its first message arrives. */
  readonly accept: (stream: Duplex<Message>) => DuplexEvents<Message>;
  /** Called for every message sent at either end, with the name of the sending process. */
  readonly onSend?: (process: string, message: Message) => void;
  /**
   * `message`: single messages may be lost, and the messages in flight when the stream breaks are lost with it. `stream`: every
   * loss breaks the stream, and what was sent before still arrives, as over TCP.
   */
  readonly loss: 'message' | 'stream';
  /** Breaks the stream when the callee stops answering pings. Needed if the caller waits for messages without a timeout. */
  readonly hasPings?: boolean;
}

/** A message or the end of the stream. */
type Frame<Message> = { readonly message: Message } | { readonly ended: Error | undefined };

/** Maximum time until an endpoint detects a broken connection. */
const keepaliveLimitMs = 1000;
/** With `loss: 'message'`, the share of losses that break the stream. */
const streamBreakShare = 0.05;

interface Endpoint<Message> {
  readonly link: DirectedLink;
  readonly process: SimulatedProcess;
  events: DuplexEvents<Message> | undefined;
  isOpen: boolean;
  /** Arrival time of the last frame sent to this end. Frames arrive in order. */
  lastArrivalMs: number;
  /** Frames on their way to this end. Each arrival takes the oldest, whichever transmission a cut has delayed. */
  readonly inFlight: Frame<Message>[];
}

/** Creates a function that opens streams over the simulated network. */
export const remoteDuplex =
  <Message>(options: RemoteDuplex<Message>): OpenDuplex<Message> =>
  (events) => {
    const callee = options.callee();
    if (callee === undefined) return refusedStream(options, events);
    return new SimulatedStream(options, callee, events).nearEnd;
  };

/** Connection refused: the stream ends after a network delay. */
function refusedStream<Message>(
  { network, caller }: RemoteDuplex<Message>,
  events: DuplexEvents<Message>,
): Duplex<Message> {
  let isOpen = true;
  caller.after(network.delayMs(), () => {
    if (isOpen) events.onEnd(new Error('connection refused'));
  });
  return { send: () => undefined, pendingBytes: 0, end: () => void (isOpen = false) };
}

/**
 * Delivers messages in order. The stream breaks with its connection, after a loss, or when a process at either end
 * terminates.
 */
class SimulatedStream<Message> {
  readonly nearEnd: Duplex<Message>;
  readonly #options: RemoteDuplex<Message>;
  readonly #near: Endpoint<Message>;
  readonly #far: Endpoint<Message>;
  #connection: Connection | undefined;
  /** Frames sent before the connection was open. */
  #early: Frame<Message>[] = [];
  #isBroken = false;

  constructor(options: RemoteDuplex<Message>, callee: SimulatedProcess, events: DuplexEvents<Message>) {
    const { network, from, to, name, caller } = options;
    this.#options = options;
    this.#near = {
      link: { from, to, name },
      process: caller,
      events,
      isOpen: true,
      lastArrivalMs: 0,
      inFlight: [],
    };
    this.#far = {
      link: { from: to, to: from, name: `${name} back` },
      process: callee,
      events: undefined,
      isOpen: true,
      lastArrivalMs: 0,
      inFlight: [],
    };
    this.nearEnd = this.#duplex(this.#near, this.#far);
    for (const end of [this.#near, this.#far]) end.process.onEnd(() => this.#break(keepaliveLimitMs));
    network.connections.connect(
      options,
      caller,
      callee,
      (connection) => this.#connected(connection),
      () => this.#close(this.#near, new Error(`no connection to ${to}`)),
    );
  }

  #connected(connection: Connection): void {
    this.#connection = connection;
    connection.onBreak(() => this.#break(this.#options.network.conditions.delayLimitMs));
    for (const frame of this.#early.splice(0)) this.#transmit(this.#near, this.#far, frame);
    if (this.#options.hasPings === true) this.#ping(false);
  }

  /** Pings cost no messages: the state of callee and link shows whether they would be answered. */
  #ping(hasMissed: boolean): void {
    const { network, caller, from, to } = this.#options;
    caller.after(connectionLimits.silenceMs / 2, () => {
      if (this.#isBroken || !this.#near.isOpen) return;
      const isSilent = this.#far.process.state === 'paused' || !network.isConnected(from, to);
      if (isSilent && hasMissed) this.#break(network.conditions.delayLimitMs);
      else this.#ping(isSilent);
    });
  }

  #duplex(own: Endpoint<Message>, other: Endpoint<Message>): Duplex<Message> {
    const { network } = this.#options;
    return {
      progress: () => (other.process.state === 'paused' ? undefined : network.progressOf(own.link)),
      send: (message) => {
        if (own.isOpen) this.#transmit(own, other, { message });
      },
      pendingBytes: 0,
      end: (error) => {
        if (!own.isOpen) return;
        own.isOpen = false;
        this.#transmit(own, other, { ended: error });
      },
    };
  }

  #transmit(from: Endpoint<Message>, to: Endpoint<Message>, frame: Frame<Message>): void {
    if (this.#isBroken) return;
    const connection = this.#connection;
    if (connection === undefined) {
      this.#early.push(frame);
      return;
    }
    const { network, onSend, loss } = this.#options;
    if ('message' in frame) {
      onSend?.(from.process.name, frame.message);
      network.recording?.add({ kind: 'sent', id: frame, link: from.link, message: frame.message });
    }
    const { lossRate, delayLimitMs } = network.conditions;
    const content = 'message' in frame ? frame.message : 'end';
    const { delayMs, draw, isLost } = network.drawStreamDelivery(from.link, content);
    if (draw < lossRate * (loss === 'stream' ? 1 : streamBreakShare)) this.#break(delayLimitMs);
    else if ('message' in frame && (isLost || draw < lossRate)) network.counts.lost += 1;
    else {
      const stallMs = connection.drawStallMs(from.link, content);
      if (stallMs === Infinity) return;
      to.inFlight.push(frame);
      this.#carry(from, to, delayMs + stallMs, connection);
    }
  }

  #carry(from: Endpoint<Message>, to: Endpoint<Message>, delayMs: number, connection: Connection): void {
    const isStalled = () =>
      connection.holdIfStalled(from.link, () => this.#carry(from, to, delayMs, connection));
    if (isStalled()) return;
    const { network } = this.#options;
    to.lastArrivalMs = Math.max(to.lastArrivalMs, network.nowMs + delayMs);
    to.process.after(to.lastArrivalMs - network.nowMs, () => {
      const frame = isStalled() ? undefined : to.inFlight.shift();
      if (frame !== undefined) this.#arrive(from, to, frame);
    });
  }

  #arrive(from: Endpoint<Message>, to: Endpoint<Message>, frame: Frame<Message>): void {
    const { network, loss } = this.#options;
    if ((this.#isBroken && loss === 'message') || !to.isOpen) return;
    network.counts.delivered += 1;
    if ('ended' in frame) {
      this.#close(to, frame.ended);
      return;
    }
    network.recording?.add({ kind: 'arrived', id: frame });
    if (to === this.#far) to.events ??= this.#options.accept(this.#duplex(this.#far, this.#near));
    try {
      to.events?.onMessage(frame.message);
    } catch (error) {
      // As over gRPC: an error thrown by `onMessage` ends the stream, and the other end receives it.
      const problem = error instanceof Error ? error : new Error(String(error));
      this.#close(to, problem);
      this.#transmit(to, from, { ended: problem });
    }
  }

  /** Breaks the stream. Each end detects that after a delay, and the far end only when it can be reached: it sends no pings. */
  #break(limitMs: number): void {
    if (this.#isBroken) return;
    this.#isBroken = true;
    const { network } = this.#options;
    const close = (end: Endpoint<Message>) =>
      end.process.after(network.failureDetectionMs(limitMs), () =>
        this.#close(end, new Error('the stream broke')),
      );
    close(this.#near);
    network.connections.whenRestored(this.#near.link, () => close(this.#far));
  }

  #close(end: Endpoint<Message>, error: Error | undefined): void {
    if (!end.isOpen) return;
    end.isOpen = false;
    end.events?.onEnd(error);
  }
}
