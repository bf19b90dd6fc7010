import type { Duplex } from 'node:stream';
import { FrameReader } from './frame-reader.js';
import { FrameWriter } from './frame-writer.js';
import {
  ConnectionError,
  defaultWindowBytes,
  errorCode,
  frameFlag,
  frameType,
  maxStreamId,
  maxWindowBytes,
  protocolError,
  readUint32,
  setting,
  type ErrorCode,
} from './frames.js';
import { HeaderBlocks, withoutPadding } from './header-blocks.js';
import { areValidTrailers } from './http-request.js';
import { isHttp1, type AcceptHttp1 } from './http1.js';
import { Liveness, type LivenessLimits } from './liveness.js';
import { Overhead } from './overhead.js';
import { ProbePace } from './probe-pace.js';
import type { ReadTurn } from './read-turn.js';
import { ReceiveWindow } from './receive-window.js';
import { RequestDecoder, type Route } from './request-decoder.js';
import { SendQueue, type Backlog } from './send-queue.js';
import { encodeSettings, readSettings } from './settings.js';
import type { StreamTable } from './stream-table.js';
import type { Stream, StreamHost } from './stream.js';
import { narrowWindowBytes, Uploads } from './uploads.js';

export interface ConnectionLimits extends LivenessLimits {
  /** Concurrent calls of one connection. Clients hold further ones back without an error, so the default is no limit. */
  readonly maxConcurrentStreams: number;
  /** The memory of the open calls of one connection. Further ones are refused, and clients repeat them. */
  readonly maxCallBytes: number;
  /** The fields of one request, counted as in RFC 7541: name, value and 32 bytes for each. */
  readonly maxHeaderListBytes: number;
  /** Bytes of incomplete and of held requests of one connection. A request beyond them fails. */
  readonly maxRequestBytes: number;
  /**
   * Bytes of replies that a client does not take, with 16 KiB for each that waits to be encoded. Beyond half of them, calls are
   * refused; beyond all, the connection ends. The limit is an eighth of this while the backlog of the server exceeds its own.
   */
  readonly maxUnsentBytes: number;
  /** Frames without progress of a call. A client that exceeds them loses its connection. */
  readonly maxOverheadPerSecond: number;
}

/**
 * Flow control towards the server. Requests are received as they arrive, and a window is extended when half of it is used. Only the
 * window of a paused call is not, so that it never blocks the other calls of its connection.
 */
const connectionWindow = 16 * 1024 * 1024;
const streamWindow = 1024 * 1024;

/** Time for a client to read the last frames, after which the socket is destroyed. */
const lingerMs = 1000;

const keepAlivePing = Buffer.from('alive???');
const shutdownPing = Buffer.from('shutdown');

/** One connection of HTTP/2: dispatches frames, and owns the streams. */
export class Connection implements StreamHost {
  readonly writer: FrameWriter;
  readonly sendQueue: SendQueue;
  readonly overhead: Overhead;
  readonly streamWindow = streamWindow;
  readonly uploads: Uploads = new Uploads(() => this.announceWindow());
  readonly maxRequestBytes: number;
  requestBytes = 0;
  private phase: 'open' | 'draining' | 'closed' = 'open';
  private readonly probes: ProbePace;
  private readonly liveness: Liveness;
  private readonly reader = new FrameReader((type, flags, streamId, payload, start, end) =>
    this.receiveFrame(type, flags, streamId, payload, start, end),
  );
  private readonly onData = (chunk: Buffer): void => this.receive(chunk);
  private readonly onError = (error: Error): void => this.close(error);
  private readonly onEnd = (): void => this.close();
  private readonly headerBlocks: HeaderBlocks;
  private readonly requests: RequestDecoder;
  private areSettingsSent = false;
  private areSettingsReceived = false;
  private readonly receiveWindow: ReceiveWindow;
  private lastStreamId = 0;
  /** The last stream that is served, once the client was informed of it. */
  private lastServedId = maxStreamId;

  constructor(
    readonly socket: Duplex,
    route: Route,
    private readonly limits: ConnectionLimits,
    private readonly streams: StreamTable,
    private readonly backlog: Backlog,
    private readonly turn: ReadTurn,
    private readonly onClosed: (error: Error | undefined) => void,
    /** For clients of HTTP/1.1. Without it, they get an error. */
    private readonly acceptHttp1?: AcceptHttp1,
  ) {
    this.maxRequestBytes = limits.maxRequestBytes;
    this.liveness = new Liveness(limits);
    this.overhead = new Overhead(limits.maxOverheadPerSecond);
    this.requests = new RequestDecoder(route, limits.maxHeaderListBytes);
    // Huffman codes can make a block larger than its fields.
    this.headerBlocks = new HeaderBlocks(
      2 * limits.maxHeaderListBytes,
      (streamId, endsStream, block, start, end) => this.receiveBlock(streamId, endsStream, block, start, end),
    );
    this.writer = new FrameWriter(socket, () => this.sendQueue.run());
    this.receiveWindow = new ReceiveWindow(this.writer, connectionWindow);
    this.probes = new ProbePace(this.writer);
    this.sendQueue = new SendQueue(this.writer, backlog);
    socket.on('data', this.onData).on('error', this.onError).on('end', this.onEnd).on('close', this.onEnd);
    // A client of HTTP/1.1 could not read the frames.
    if (acceptHttp1 === undefined) this.sendSettings();
  }

  private sendSettings(): void {
    if (this.areSettingsSent) return;
    this.areSettingsSent = true;
    const { maxConcurrentStreams, maxHeaderListBytes } = this.limits;
    const settings = encodeSettings([
      [setting.maxConcurrentStreams, maxConcurrentStreams],
      [setting.initialWindowSize, streamWindow],
      [setting.maxHeaderListSize, maxHeaderListBytes],
    ]);
    this.writer.frame(frameType.settings, 0, 0, settings);
    this.writer.windowUpdate(0, connectionWindow - defaultWindowBytes);
  }

  private announceWindow(): void {
    const window = this.uploads.isNarrow ? narrowWindowBytes : streamWindow;
    this.writer.frame(frameType.settings, 0, 0, encodeSettings([[setting.initialWindowSize, window]]));
    for (const stream of this.streams.values()) if (!stream.isUpload()) stream.widen();
  }

  /** When the connection last became idle; 0 if it has had no call. */
  get lastUseMs(): number {
    return this.streams.lastUseMs;
  }

  /** No call is running. */
  get isIdle(): boolean {
    return this.streams.size === 0;
  }

  /** Bytes of replies that the client has not taken. */
  get unsentBytes(): number {
    return this.sendQueue.unsentBytes + this.writer.unsentBytes;
  }

  private get maxUnsentBytes(): number {
    const { maxUnsentBytes } = this.limits;
    return this.backlog.isExceeded ? maxUnsentBytes / 8 : maxUnsentBytes;
  }

  private receive(chunk: Buffer): void {
    if (this.phase === 'closed') return;
    if (!this.areSettingsSent) {
      if (this.acceptHttp1 !== undefined && isHttp1(chunk)) {
        this.handOver(this.acceptHttp1, chunk);
        return;
      }
      this.sendSettings();
    }
    this.liveness.received();
    const startMs = performance.now();
    try {
      this.reader.push(chunk);
      this.receiveWindow.onChunk(chunk.length, startMs);
      this.probes.check();
      if (this.writer.isCongested || this.sendQueue.unsentBytes > 0) this.checkUnsentBytes();
    } catch (error) {
      this.fail(error);
    }
    if (!this.turn.isOverAfter(startMs)) return;
    this.socket.pause();
    setImmediate(() => this.socket.resume());
  }

  private handOver(accept: AcceptHttp1, received: Buffer): void {
    this.socket
      .off('data', this.onData)
      .off('error', this.onError)
      .off('end', this.onEnd)
      .off('close', this.onEnd);
    this.phase = 'closed';
    this.onClosed(undefined);
    accept(this.socket, received);
  }

  private fail(error: unknown): void {
    if (!(error instanceof ConnectionError)) throw error;
    this.sendSettings();
    this.writer.goaway(Math.min(this.lastStreamId, this.lastServedId), error.code, error.message);
    this.end(error);
  }

  private checkUnsentBytes(): void {
    if (this.unsentBytes > this.maxUnsentBytes)
      throw new ConnectionError(errorCode.enhanceYourCalm, 'the client is not reading its responses');
  }

  private receiveFrame(
    type: number,
    flags: number,
    streamId: number,
    payload: Buffer,
    start: number,
    end: number,
  ): void {
    // An earlier frame of the same chunk can have ended the connection.
    if (this.phase === 'closed') return;
    if (!this.areSettingsReceived) {
      if (type !== frameType.settings || (flags & frameFlag.ack) !== 0)
        throw protocolError('the first frame is not SETTINGS');
      this.areSettingsReceived = true;
    }
    if (this.headerBlocks.isOpen && type !== frameType.continuation)
      throw protocolError('interrupted header block');
    if (type === frameType.data) this.receiveData(flags, streamId, payload, start, end);
    else if (type === frameType.headers) {
      if (streamId % 2 === 0) throw protocolError('HEADERS with an invalid client stream id');
      this.headerBlocks.receiveHeaders(flags, streamId, payload, start, end);
    } else {
      this.overhead.add();
      if (type === frameType.continuation)
        this.headerBlocks.receiveContinuation(flags, streamId, payload, start, end);
      else this.receiveControl(type, flags, streamId, payload.subarray(start, end));
    }
  }

  private receiveData(flags: number, streamId: number, payload: Buffer, start: number, end: number): void {
    const length = end - start;
    this.receiveWindow.countData(length);
    const stream = this.streams.get(streamId);
    if (stream === undefined || stream.isRemoteEnded) {
      this.checkIsOpened(streamId);
      this.overhead.add();
      if (!this.streams.isAbandoned(streamId)) this.resetStream(streamId, errorCode.streamClosed);
      return;
    }
    const isLast = (flags & frameFlag.endStream) !== 0;
    let from = start;
    let to = end;
    if ((flags & frameFlag.padded) !== 0) [from, to] = withoutPadding(payload, start, end);
    if (from === to && !isLast) this.overhead.add();
    if (isLast) stream.isRemoteEnded = true;
    else stream.countReceived(length);
    if (stream.bytesLeft !== undefined) stream.bytesLeft -= to - from;
    if (to > from) stream.receive(payload, from, to);
    if (isLast) endRequest(stream);
  }

  private checkIsOpened(streamId: number): void {
    if (streamId === 0 || streamId > this.lastStreamId) throw protocolError('frame on an idle stream');
  }

  private receiveBlock(
    streamId: number,
    endsStream: boolean,
    block: Buffer,
    start: number,
    end: number,
  ): void {
    if (streamId <= this.lastStreamId) {
      this.receiveTrailers(streamId, endsStream, block, start, end);
      return;
    }
    const open = this.requests.decode(block, start, end);
    this.lastStreamId = streamId;
    const isRefused =
      streamId > this.lastServedId ||
      this.streams.size >= this.limits.maxConcurrentStreams ||
      this.streams.isFull ||
      this.unsentBytes > this.maxUnsentBytes / 2;
    if (open === undefined || isRefused) {
      this.overhead.add();
      this.resetStream(streamId, open === undefined ? errorCode.protocolError : errorCode.refusedStream);
      if (!endsStream) this.streams.abandon(streamId);
      return;
    }
    const stream = open(streamId, this);
    this.streams.add(stream);
    stream.isRemoteEnded = endsStream;
    stream.start();
    if (endsStream) endRequest(stream);
    else if (!stream.isUpload()) stream.widen();
  }

  private receiveTrailers(
    streamId: number,
    endsStream: boolean,
    block: Buffer,
    start: number,
    end: number,
  ): void {
    const fields = this.requests.decodeTrailers(block, start, end);
    const stream = this.streams.get(streamId);
    if (stream === undefined || stream.isRemoteEnded) {
      this.overhead.add();
      if (!this.streams.isAbandoned(streamId))
        throw new ConnectionError(errorCode.streamClosed, 'HEADERS on a closed stream');
    } else if (!endsStream || fields === undefined || !areValidTrailers(fields)) {
      stream.reset(errorCode.protocolError);
    } else {
      stream.isRemoteEnded = true;
      endRequest(stream);
    }
  }

  private receiveControl(type: number, flags: number, streamId: number, payload: Buffer): void {
    const isAck = (flags & frameFlag.ack) !== 0;
    const isForConnection =
      type === frameType.settings || type === frameType.ping || type === frameType.goaway;
    if (isForConnection && streamId !== 0) throw protocolError('connection-level frame on a stream');
    if (type === frameType.settings) this.receiveSettings(isAck, payload);
    else if (type === frameType.ping) this.receivePing(isAck, payload);
    else if (type === frameType.priority) this.receivePriority(streamId, payload);
    else if (type === frameType.windowUpdate) this.receiveWindowUpdate(streamId, payload);
    else if (type === frameType.rstStream) {
      checkLength(payload, 4);
      this.checkIsOpened(streamId);
      const stream = this.streams.get(streamId);
      if (stream === undefined) return;
      this.overhead.addReset(this.streams.size);
      stream.closeByClient();
    } else if (type === frameType.pushPromise) throw protocolError('PUSH_PROMISE from a client');
    // Other types are ignored. After GOAWAY, the client closes the connection when it has all replies.
  }

  private receivePriority(streamId: number, payload: Buffer): void {
    if (streamId === 0) throw protocolError('PRIORITY without a stream');
    if (payload.length !== 5) this.resetStream(streamId, errorCode.frameSizeError);
    else if ((readUint32(payload, 0) & maxStreamId) === streamId)
      this.resetStream(streamId, errorCode.protocolError);
  }

  private resetStream(streamId: number, code: ErrorCode): void {
    const stream = this.streams.get(streamId);
    if (stream === undefined) this.writer.resetStream(streamId, code);
    else stream.reset(code);
  }

  private receiveSettings(isAck: boolean, payload: Buffer): void {
    if (isAck) {
      checkLength(payload, 0);
      return;
    }
    const { window, shrinksHeaderTable } = readSettings(payload);
    this.writer.frame(frameType.settings, frameFlag.ack, 0, Buffer.alloc(0));
    if (shrinksHeaderTable) this.writer.dropHeaderTable();
    if (window === undefined) return;
    // The change visits every stream.
    this.overhead.add(Math.floor(this.streams.size / 1000));
    const change = window - this.sendQueue.streamWindow;
    this.sendQueue.streamWindow = window;
    for (const stream of this.streams.values()) stream.extendWindow(change);
  }

  private receivePing(isAck: boolean, payload: Buffer): void {
    checkLength(payload, 8);
    if (!isAck && this.probes.takes(payload)) return;
    if (!isAck) this.writer.frame(frameType.ping, frameFlag.ack, 0, payload);
    else if (this.phase === 'draining' && payload.equals(shutdownPing)) {
      this.lastServedId = this.lastStreamId;
      this.writer.goaway(this.lastStreamId, errorCode.noError);
      if (this.streams.size === 0) this.end();
    }
  }

  private receiveWindowUpdate(streamId: number, payload: Buffer): void {
    checkLength(payload, 4);
    const increment = readUint32(payload, 0) & maxWindowBytes;
    if (streamId !== 0) this.checkIsOpened(streamId);
    if (increment === 0) {
      if (streamId === 0) throw protocolError('WINDOW_UPDATE of zero');
      this.resetStream(streamId, errorCode.protocolError);
    } else if (streamId === 0) this.sendQueue.extendWindow(increment);
    else this.streams.get(streamId)?.extendWindow(increment);
  }

  remove(stream: Stream): void {
    this.streams.delete(stream);
    if (!stream.isRemoteEnded) {
      this.writer.resetStream(stream.id, errorCode.noError);
      this.streams.abandon(stream.id);
    }
    if (this.streams.size === 0 && this.lastServedId !== maxStreamId) this.end();
  }

  /** Checks what depends on time. Called by the server every `intervalMs`. */
  check(intervalMs: number): void {
    if (this.phase === 'closed') return;
    this.uploads.check();
    const areHeadersComplete = this.areSettingsReceived && !this.headerBlocks.isOpen;
    const action = this.liveness.check(intervalMs, areHeadersComplete);
    if (action === 'ping') this.writer.frame(frameType.ping, 0, 0, keepAlivePing);
    else if (action === 'dead') this.close(new Error('the client is not responding'));
    else {
      try {
        if (action === 'slow-headers')
          throw new ConnectionError(errorCode.enhanceYourCalm, 'timed out waiting for headers');
        this.checkUnsentBytes();
      } catch (error) {
        this.fail(error);
      }
    }
  }

  /** Accepts no more calls, and closes the connection after the running ones. */
  drain(): void {
    if (this.phase !== 'open') return;
    this.phase = 'draining';
    this.sendSettings();
    // Requests can be on their way. They have arrived when the client answers the ping.
    this.writer.goaway(maxStreamId, errorCode.noError);
    this.writer.frame(frameType.ping, 0, 0, shutdownPing);
  }

  /** Ends the running calls with the status UNAVAILABLE, then closes the connection. */
  cancelCalls(): void {
    for (const stream of this.streams.values()) stream.cancelByServer();
    this.end();
  }

  /** Closes a connection without calls at once, for another one. The client may repeat a call that is on its way. */
  giveUp(): void {
    this.sendSettings();
    this.writer.goaway(this.lastStreamId, errorCode.noError);
    this.writer.flush();
    this.close();
  }

  /** Sends all frames, then closes the connection. */
  private end(error?: Error): void {
    if (this.phase === 'closed') return;
    this.writer.end();
    this.socket.end();
    // Closing at once could discard frames that the client has not read.
    setTimeout(() => this.socket.destroy(), lingerMs).unref();
    this.finish(error);
  }

  /** Closes the connection at once, and cancels its calls. */
  close(error?: Error): void {
    this.socket.destroy();
    if (this.phase === 'closed') return;
    this.writer.end();
    this.finish(error);
  }

  private finish(error: Error | undefined): void {
    this.phase = 'closed';
    this.sendQueue.close();
    for (const stream of this.streams.values()) stream.closeByClient();
    this.onClosed(error);
  }
}

function endRequest(stream: Stream): void {
  if (stream.bytesLeft !== undefined && stream.bytesLeft !== 0) stream.reset(errorCode.protocolError);
  else stream.receiveEnd();
}

function checkLength(payload: Buffer, length: number): void {
  if (payload.length !== length) throw new ConnectionError(errorCode.frameSizeError, 'invalid frame length');
}
