import { compareBallots } from '../../replicated-log/ballot.js';
import type { ReplicaId } from '../../replicated-log/ids.js';
import { limits } from '../../replicated-log/limits.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { TruncationWatermark } from '../../replicated-log/truncation-watermarks.js';
import type { Duplex, DuplexEvents, Progress } from '../../rpc/call.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import type { Message } from './messages.js';
import type { Exchange, OmnipaxosLink } from './service.js';

/** The length of the values in a message. */
export function bytesOf(message: Message): number {
  const { kind } = message;
  if (kind === 'submit') return message.value.length;
  if (kind === 'probe') return message.padding?.length ?? 0;
  let bytes = 0;
  if (kind === 'accept-decide' || kind === 'accept-sync' || kind === 'promise')
    for (const value of message.values) bytes += value.length;
  return bytes;
}

/** An Accepted carries nothing that a later one under the same ballot does not. */
const isSuperseded = (message: Message | undefined, next: Message): boolean =>
  message?.kind === 'accepted' &&
  next.kind === 'accepted' &&
  compareBallots(message.ballot, next.ballot) === 0;

/** Packs messages into as few frames as the size limit of a peer message allows, in order. */
export function packFrames(messages: readonly Message[]): (readonly Message[])[] {
  if (messages.length === 1) return [messages];
  const frames: Message[][] = [];
  let frame: Message[] = [];
  let frameBytes = Infinity;
  for (const message of messages) {
    const bytes = bytesOf(message);
    if (isSuperseded(frame.at(-1), message)) frame.pop();
    else if (frameBytes + bytes > limits.peerMessageBytes / 2) {
      frame = [];
      frames.push(frame);
      frameBytes = 0;
    }
    frame.push(message);
    frameBytes += bytes;
  }
  return frames;
}

export interface PeerConnectionsOptions {
  readonly registry: PeerRegistry;
  readonly links: ReadonlyMap<ReplicaId, OmnipaxosLink>;
  readonly clock: Clock;
  /** How long an opened stream may stay without an answer before it is closed. */
  readonly openTimeoutMs: number;
  /** Called when a session with a peer starts; an earlier session has ended by then. */
  readonly onConnected: (peer: ReplicaId) => void;
  readonly onDisconnected: (peer: ReplicaId) => void;
  readonly onMessage: (peer: ReplicaId, message: Message) => void;
  readonly trace: Trace | undefined;
}

/** Delay before a stream is opened again. It is short, because any delay prolongs an outage. */
const retryMs = 50;
/** Longer, so that the peer with the lower id gets there first if it can. */
const reverseRetryMs = 250;
/** A peer that reads too slowly is disconnected and synchronized again later. Each of three replicas can submit the largest command at once. */
const pendingLimitBytes = 3 * limits.commandBytes;

/** Unchanged watermarks are repeated after this many heartbeats, because a peer that is far behind ignores them. */
const heartbeatsPerRepetition = 8;
const settled = Promise.resolve();

interface Session {
  readonly stream: Duplex<Exchange>;
  /** Messages of the current turn, sent at its end. */
  outbox: Message[] | undefined;
  hasHeartbeat: boolean;
  sentWatermarks: readonly TruncationWatermark[];
  heartbeats: number;
  readonly flush: () => void;
}

/**
 * One stream per pair of replicas, opened by the replica with the lower id. A stream is one session: its messages
 * arrive in order, and those not delivered when it ends are lost.
 *
 * While members turn on TLS one at a time, one without certificates cannot dial one that requires them. The latter then opens the stream,
 * also if its id is higher.
 */
export class PeerConnections {
  readonly #options: PeerConnectionsOptions;
  readonly #sessions = new Map<ReplicaId, Session>();
  readonly #retries = new Map<ReplicaId, Timer>();
  /** Peers to which this replica opens streams. */
  readonly #dialled = new Set<ReplicaId>();
  /** Opened streams without an answer, with their timeouts. */
  readonly #opening = new Map<Duplex<Exchange>, Timer>();
  #reverseTimer: Timer | undefined;
  #closed = false;

  constructor(options: PeerConnectionsOptions) {
    this.#options = options;
  }

  /** Opens a stream to each peer with a higher id, and reopens it whenever it ends, as long as the peer is a member. */
  start(): void {
    const { registry } = this.#options;
    const openMissing = () => {
      for (const peer of registry.peers) if (registry.me < peer && !this.#dialled.has(peer)) this.#open(peer);
    };
    registry.membersChanged.add(() => {
      for (const peer of this.#sessions.keys()) if (!registry.peers.includes(peer)) this.disconnect(peer);
      openMissing();
    });
    openMissing();
    if (registry.peerUrls?.scheme === 'https') this.#openReverse();
  }

  #openReverse(): void {
    const { registry, clock } = this.#options;
    for (const { id, scheme } of registry.members)
      if (id < registry.me && scheme === 'http' && !this.#sessions.has(id)) this.#open(id);
    this.#reverseTimer = clock.timer(reverseRetryMs, () => this.#openReverse());
  }

  /** Accepts a stream opened by a peer. The first message identifies the peer. */
  accept(stream: Duplex<Exchange>): DuplexEvents<Exchange> {
    let peer: ReplicaId | undefined;
    return {
      onMessage: (exchange) => {
        if (this.#closed) {
          stream.end();
          return;
        }
        const { registry } = this.#options;
        const { from } = exchange.header;
        registry.acceptHeader(exchange.header);
        if (peer !== undefined && from !== peer)
          throw registry.refuse(
            'garbled',
            `the stream from replica ${peer} carries a message from replica ${from}`,
            from,
          );
        if (peer === undefined) {
          // This replica opens the streams to peers with higher ids itself.
          if (from > registry.me && registry.peerUrls?.scheme !== 'http')
            throw registry.refuse(
              'garbled',
              `replica ${from} must not open a stream to replica ${registry.me}`,
              from,
            );
          // Only the end of its own stream makes this replica open the next one.
          if (from > registry.me && this.#sessions.has(from)) {
            stream.end();
            return;
          }
          peer = from;
          this.#startSession(peer, stream);
          // Confirms the session to the peer.
          stream.send(registry.envelope(peer, []));
        }
        this.#deliver(peer, stream, exchange);
      },
      onEnd: () => {
        if (peer !== undefined) this.#endSession(peer, stream);
      },
    };
  }

  isConnected(peer: ReplicaId): boolean {
    return this.#sessions.has(peer);
  }

  progressOf(peer: ReplicaId): Progress | undefined {
    return this.#sessions.get(peer)?.stream.progress?.();
  }

  /** Sends a message on the current session; drops it if there is none. */
  send(peer: ReplicaId, message: Message): void {
    const session = this.#sessions.get(peer);
    if (session === undefined) return;
    const { kind } = message;
    if (kind === 'heartbeat' || kind === 'heartbeat-request') session.hasHeartbeat = true;
    if (session.outbox === undefined) {
      session.outbox = [message];
      void settled.then(session.flush);
    } else session.outbox.push(message);
  }

  /** Ends the session with a peer. The next one begins with a new stream. */
  disconnect(peer: ReplicaId): void {
    const session = this.#sessions.get(peer);
    if (session === undefined) return;
    session.stream.end();
    this.#endSession(peer, session.stream);
    if (this.#options.registry.me < peer) this.#open(peer);
  }

  close(): void {
    this.#closed = true;
    this.#reverseTimer?.cancel();
    for (const timer of this.#retries.values()) timer.cancel();
    for (const [stream, timeout] of this.#opening) {
      timeout.cancel();
      stream.end();
    }
    for (const { stream } of this.#sessions.values()) stream.end();
    this.#opening.clear();
    this.#sessions.clear();
  }

  #open(peer: ReplicaId): void {
    const { links, clock, openTimeoutMs, registry } = this.#options;
    const link = links.get(peer);
    this.#dialled.delete(peer);
    if (this.#closed || link === undefined) return;
    this.#dialled.add(peer);
    const retry = () => {
      this.#cancelOpenTimeout(stream);
      if (this.#closed || peer < registry.me) return;
      this.#retries.set(
        peer,
        clock.timer(retryMs, () => this.#open(peer)),
      );
    };
    const stream = link.exchange({
      onMessage: (exchange) => {
        this.#checkAnswer(peer, exchange);
        if (this.#sessions.get(peer)?.stream !== stream) {
          this.#cancelOpenTimeout(stream);
          this.#startSession(peer, stream);
        }
        this.#deliver(peer, stream, exchange);
      },
      onEnd: () => {
        this.#endSession(peer, stream);
        retry();
      },
    });
    const timeout = clock.timer(openTimeoutMs, () => {
      stream.end();
      retry();
    });
    this.#opening.set(stream, timeout);
    stream.send(registry.envelope(peer, []));
  }

  /** Stops the timeout of an opened stream. */
  #cancelOpenTimeout(stream: Duplex<Exchange>): void {
    this.#opening.get(stream)?.cancel();
    this.#opening.delete(stream);
  }

  /** @throws PeerRefusal, which ends the stream */
  #checkAnswer(peer: ReplicaId, { header }: Exchange): void {
    const { registry } = this.#options;
    registry.acceptHeader(header);
    if (header.from !== peer)
      throw registry.refuse(
        'garbled',
        `replica ${header.from} responded instead of replica ${peer}`,
        header.from,
      );
  }

  #startSession(peer: ReplicaId, stream: Duplex<Exchange>): void {
    const { onConnected, trace } = this.#options;
    const before = this.#sessions.get(peer);
    if (before !== undefined) {
      before.stream.end();
      this.#endSession(peer, before.stream);
    }
    const session: Session = {
      stream,
      outbox: undefined,
      hasHeartbeat: false,
      sentWatermarks: [],
      heartbeats: 0,
      flush: () => this.#flush(peer, session),
    };
    this.#sessions.set(peer, session);
    trace?.('session-begun', { peer });
    onConnected(peer);
  }

  #endSession(peer: ReplicaId, stream: Duplex<Exchange>): void {
    if (this.#sessions.get(peer)?.stream !== stream) return;
    this.#sessions.delete(peer);
    if (this.#closed) return;
    this.#options.trace?.('session-ended', { peer });
    this.#options.onDisconnected(peer);
  }

  #deliver(peer: ReplicaId, stream: Duplex<Exchange>, { body }: Exchange): void {
    for (const message of body) {
      // Handling one message may end the session before the next.
      if (this.#sessions.get(peer)?.stream !== stream) return;
      this.#options.onMessage(peer, message);
    }
  }

  #flush(peer: ReplicaId, session: Session): void {
    const { registry, trace } = this.#options;
    const messages = session.outbox;
    session.outbox = undefined;
    if (messages === undefined || this.#sessions.get(peer) !== session) return;
    if (session.stream.pendingBytes > pendingLimitBytes) {
      trace?.('session-overflowed', { peer });
      this.disconnect(peer);
      return;
    }
    const done = session.hasHeartbeat ? this.#takeWatermarks(session) : [];
    for (const frame of packFrames(messages)) session.stream.send(registry.envelope(peer, frame, done));
  }

  /** Each new watermark costs the receiver a log record and a truncation, so only heartbeats carry them. */
  #takeWatermarks(session: Session): readonly TruncationWatermark[] {
    const watermarks = this.#options.registry.watermarks.entries();
    session.hasHeartbeat = false;
    session.heartbeats += 1;
    if (watermarks === session.sentWatermarks && session.heartbeats % heartbeatsPerRepetition !== 0)
      return [];
    session.sentWatermarks = watermarks;
    return watermarks;
  }
}
