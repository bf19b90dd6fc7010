import type { FrameWriter } from './frame-writer.js';
import { ConnectionError, defaultWindowBytes, errorCode, maxWindowBytes } from './frames.js';

/** A stream with queued data. */
export interface QueuedStream {
  /** Sends a limited amount, and schedules itself again if more could be sent. */
  sendQueued(): void;
}

/** Replies of all connections of a server that clients have not taken. */
export class Backlog {
  bytes = 0;

  /** @param limitBytes beyond it, each connection queues little */
  constructor(readonly limitBytes: number) {}

  get isExceeded(): boolean {
    return this.bytes >= this.limitBytes;
  }
}

/** A connection that has queued this much encodes no further reply until its client has taken some of it. */
export const queueLimitBytes = 4 * 1024 * 1024;
/** The same while the backlog of the server exceeds its limit. */
const smallQueueLimitBytes = 65_536;

/** A reply that is not encoded counts as this much: its values belong to the handler, and are often shared. */
export const waitingReplyBytes = 16_384;

/** The flow control of a connection towards its client. Streams that wait for it send in turn. */
export class SendQueue {
  /** DATA that the client accepts on the connection. */
  window = defaultWindowBytes;
  /** DATA that the client accepts on a new stream. */
  streamWindow = defaultWindowBytes;
  /** The sum of all extensions of `window`. */
  acknowledgedBytes = 0;
  private queued = 0;
  private readonly waiting = new Set<QueuedStream>();
  /** Replies that are encoded later, by stream. The first stream is next. */
  private readonly postponed = new Map<QueuedStream, (() => void)[]>();
  private postponedBytes = 0;
  private isRunning = false;
  /** Postponed replies wait for it. */
  private nextRun: NodeJS.Immediate | undefined;

  constructor(
    private readonly writer: FrameWriter,
    private readonly backlog: Backlog,
  ) {}

  /** Bytes that flow control or a slow socket holds back, with an estimate for replies that are not encoded. */
  get unsentBytes(): number {
    return this.queued + this.postponedBytes;
  }

  /** Counts queued bytes, or with a negative number, bytes that were sent or dropped. */
  count(bytes: number): void {
    this.queued += bytes;
    this.backlog.bytes += bytes;
  }

  /** Whether the next reply should wait until the client has taken earlier ones. */
  get isFull(): boolean {
    return this.queued >= queueLimitBytes || (this.queued >= smallQueueLimitBytes && this.backlog.isExceeded);
  }

  /** Runs `send` when the queue is no longer full, after what was postponed earlier. */
  postpone(stream: QueuedStream, send: () => void): void {
    const replies = this.postponed.get(stream);
    if (replies === undefined) this.postponed.set(stream, [send]);
    else replies.push(send);
    this.countPostponed(1);
  }

  hasPostponed(stream: QueuedStream): boolean {
    return this.postponed.has(stream);
  }

  private countPostponed(replies: number): void {
    this.postponedBytes += replies * waitingReplyBytes;
    this.backlog.bytes += replies * waitingReplyBytes;
  }

  /** Sends the queued data of a stream, now or as soon as the connection can take it. */
  schedule(stream: QueuedStream): void {
    this.waiting.add(stream);
    this.run();
  }

  dropPostponed(stream: QueuedStream): void {
    const replies = this.postponed.get(stream);
    if (replies === undefined) return;
    this.postponed.delete(stream);
    this.countPostponed(-replies.length);
  }

  remove(stream: QueuedStream): void {
    this.waiting.delete(stream);
    this.dropPostponed(stream);
    if (this.postponed.size === 0 || this.isRunning) return;
    // The queue may have room again. Calls often end together, so a reply that is encoded now would be the next to be dropped.
    this.nextRun ??= setImmediate(() => {
      this.nextRun = undefined;
      this.run();
    });
  }

  /** @throws ConnectionError */
  extendWindow(bytes: number): void {
    this.window += bytes;
    this.acknowledgedBytes += bytes;
    if (this.window > maxWindowBytes)
      throw new ConnectionError(
        errorCode.flowControlError,
        'the connection flow-control window is too large',
      );
    this.run();
  }

  /** Sends as much as the client and the socket take. */
  run(): void {
    if (this.isRunning) return;
    this.isRunning = true;
    do this.sendWaiting();
    while (!this.isFull && this.nextRun === undefined && this.sendPostponed());
    this.isRunning = false;
  }

  /** Forgets what was postponed. Nothing is sent any more. */
  close(): void {
    for (const replies of this.postponed.values()) this.countPostponed(-replies.length);
    this.postponed.clear();
    this.isRunning = true;
  }

  private sendWaiting(): void {
    while (this.window > 0 && !this.writer.isCongested) {
      const [stream] = this.waiting;
      if (stream === undefined) return;
      this.waiting.delete(stream);
      stream.sendQueued();
    }
  }

  /** Returns whether there was a postponed reply. */
  private sendPostponed(): boolean {
    const [next] = this.postponed;
    if (next === undefined) return false;
    const [stream, replies] = next;
    const send = replies.shift();
    this.postponed.delete(stream);
    if (replies.length > 0) this.postponed.set(stream, replies);
    this.countPostponed(-1);
    send?.();
    return true;
  }
}
