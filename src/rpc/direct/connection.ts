import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { FrameReader, preface } from '../../grpc-server/frame-reader.js';
import { FrameWriter } from '../../grpc-server/frame-writer.js';
import {
  defaultWindowBytes,
  frameFlag,
  frameType,
  maxStreamId,
  maxWindowBytes,
  protocolError,
  setting,
} from '../../grpc-server/frames.js';
import { HeaderBlocks, withoutPadding } from '../../grpc-server/header-blocks.js';
import { HeaderDecoder } from '../../grpc-server/hpack.js';
import { Overhead } from '../../grpc-server/overhead.js';
import { ReceiveWindow } from '../../grpc-server/receive-window.js';
import { Backlog, SendQueue } from '../../grpc-server/send-queue.js';
import { encodeSettings, readSettings } from '../../grpc-server/settings.js';
import type { Stream, StreamHost } from '../../grpc-server/stream.js';
import { errorMessage } from '../../runtime/errors.js';
import type { ByteStreamEvents } from '../call.js';
import { checkRegularly } from '../connect.js';
import type { WatchedConnection } from '../slow-link.js';
import { silentServerText } from '../status.js';
import { DirectCall, type CallTarget } from './call.js';

/** A smaller window would let a follower receive less in a round trip than a busy leader appends. */
export const windowBytes = 16 * 1024 * 1024;
const measuredPing = Buffer.from('measured');
const headerLimitBytes = 65_536;
/** Checks before a ping if nothing was sent either. They outlast the interval of Hellos, which test the connection anyway. */
const idleChecks = 4;
const overheadPerSecond = 10_000;
/** DATA waits long before this, so only a server that sends pings and reads nothing reaches it. */
const unsentLimitBytes = 4 * 1024 * 1024;

/** The client's end of an HTTP/2 connection, made of the parts of the server. Any protocol error closes it. */
export class DirectConnection implements StreamHost {
  readonly writer: FrameWriter;
  readonly sendQueue: SendQueue;
  readonly overhead = new Overhead(overheadPerSecond);
  readonly streamWindow = windowBytes;
  readonly maxRequestBytes = Infinity;
  requestBytes = 0;
  readonly #calls = new Map<number, DirectCall>();
  readonly #decoder = new HeaderDecoder();
  readonly #headerBlocks = new HeaderBlocks(headerLimitBytes, (id, endsStream, block, start, end) => {
    const fields = this.#decoder.decode(block, start, end, headerLimitBytes);
    if (fields === undefined) throw protocolError('the headers are too large');
    this.#calls.get(id)?.receiveHeaders(fields, endsStream);
  });
  #nextId = 1;
  readonly #receiveWindow: ReceiveWindow;
  #onPingResponse: (() => void) | undefined;
  #checksSinceData = 0;
  /** What had been written when the last data arrived. */
  #answeredBytes = 0;
  #hasSettings = false;
  #isDraining = false;

  constructor(readonly socket: Duplex) {
    this.writer = new FrameWriter(socket, () => this.sendQueue.run());
    this.sendQueue = new SendQueue(this.writer, new Backlog(Infinity));
    this.#receiveWindow = new ReceiveWindow(this.writer, windowBytes);
    const reader = new FrameReader(this.#receiveFrame.bind(this), 'server');
    socket.on('data', (chunk: Buffer) => {
      this.#checksSinceData = 0;
      this.#answeredBytes = this.writer.writtenBytes;
      try {
        reader.push(chunk);
        this.#receiveWindow.onChunk(chunk.length, performance.now());
      } catch (error) {
        this.#close(errorMessage(error));
      }
    });
    socket.on('error', (error) => this.#close(error.message));
    for (const event of ['end', 'close'])
      socket.on(event, () => this.#close(this.#hasSettings ? 'the connection was closed' : silentServerText));
    checkRegularly(socket, () => this.#pingIfSilent());
    socket.write(preface);
    const settings = encodeSettings([
      [setting.enablePush, 0],
      [setting.initialWindowSize, windowBytes],
    ]);
    this.writer.frame(frameType.settings, 0, 0, settings);
    this.writer.windowUpdate(0, windowBytes - defaultWindowBytes);
  }

  get acceptsCalls(): boolean {
    return !this.#isDraining;
  }

  get watched(): WatchedConnection | undefined {
    const ping = (onResponse: () => void): void => {
      this.#onPingResponse = onResponse;
      this.writer.frame(frameType.ping, 0, 0, measuredPing);
    };
    return this.socket instanceof Socket && !this.socket.destroyed
      ? { traffic: this.socket, ping }
      : undefined;
  }

  call(target: CallTarget, events: ByteStreamEvents): DirectCall {
    const call = new DirectCall(this.#nextId, this, target, events);
    this.#calls.set(call.id, call);
    call.start();
    this.#nextId += 2;
    if (this.#nextId > maxStreamId) this.drain();
    return call;
  }

  /** Closes the connection after its running calls. */
  drain(): void {
    this.#isDraining = true;
    if (this.#calls.size === 0) this.#close('');
  }

  remove({ id }: Stream): void {
    this.#calls.delete(id);
    if (this.#isDraining) this.drain();
  }

  /** The response shows the `SilenceDetector` that a server with nothing to send is alive. */
  #pingIfSilent(): void {
    this.#checksSinceData += 1;
    const limit = this.writer.writtenBytes > this.#answeredBytes ? 1 : idleChecks;
    if (this.#checksSinceData > limit && this.#calls.size > 0)
      this.writer.frame(frameType.ping, 0, 0, Buffer.alloc(8));
  }

  #receiveFrame(type: number, flags: number, id: number, payload: Buffer, start: number, end: number): void {
    if (this.#headerBlocks.isOpen && type !== frameType.continuation)
      throw protocolError('interrupted header block');
    if (type === frameType.data) {
      this.#receiveData(flags, id, payload, start, end);
      return;
    }
    this.overhead.add();
    if (this.writer.unsentBytes > unsentLimitBytes) throw protocolError('the server is not reading');
    if (type === frameType.headers) this.#headerBlocks.receiveHeaders(flags, id, payload, start, end);
    else if (type === frameType.continuation)
      this.#headerBlocks.receiveContinuation(flags, id, payload, start, end);
    else this.#receiveControl(type, (flags & frameFlag.ack) !== 0, id, payload.subarray(start, end));
  }

  #receiveData(flags: number, id: number, payload: Buffer, start: number, end: number): void {
    this.#receiveWindow.countData(end - start);
    const call = this.#calls.get(id);
    if (call === undefined) return;
    call.countReceived(end - start);
    if ((flags & frameFlag.padded) === 0) call.receive(payload, start, end);
    else call.receive(payload, ...withoutPadding(payload, start, end));
    if ((flags & frameFlag.endStream) !== 0) call.receiveEnd();
  }

  #receiveControl(type: number, isAck: boolean, id: number, payload: Buffer): void {
    if (type === frameType.windowUpdate)
      (id === 0 ? this.sendQueue : this.#calls.get(id))?.extendWindow(
        payload.readUInt32BE() & maxWindowBytes,
      );
    else if (type === frameType.rstStream)
      this.#calls.get(id)?.fail(`the server reset the stream with code ${payload.readUInt32BE()}`);
    else if (type === frameType.ping) this.#receivePing(isAck, payload);
    else if (type === frameType.settings && !isAck) this.#receiveSettings(payload);
    else if (type === frameType.goaway) {
      const lastId = payload.readUInt32BE() & maxStreamId;
      this.drain();
      for (const call of this.#calls.values()) if (call.id > lastId) call.fail('the server is shutting down');
    } else if (type === frameType.pushPromise) throw protocolError('PUSH_PROMISE is disabled');
  }

  #receivePing(isAck: boolean, payload: Buffer): void {
    if (!isAck) this.writer.frame(frameType.ping, frameFlag.ack, 0, payload);
    else if (payload.equals(measuredPing)) this.#endPing();
  }

  #endPing(): void {
    this.#onPingResponse?.();
    this.#onPingResponse = undefined;
  }

  #receiveSettings(payload: Buffer): void {
    const { window = this.sendQueue.streamWindow, shrinksHeaderTable } = readSettings(payload);
    this.writer.frame(frameType.settings, frameFlag.ack, 0, Buffer.alloc(0));
    this.#hasSettings = true;
    if (shrinksHeaderTable) this.writer.dropHeaderTable();
    const changeBytes = window - this.sendQueue.streamWindow;
    this.sendQueue.streamWindow = window;
    for (const call of this.#calls.values()) call.extendWindow(changeBytes);
  }

  #close(reason: string): void {
    this.#isDraining = true;
    this.writer.end();
    this.sendQueue.close();
    this.socket.destroy();
    this.#endPing();
    for (const call of this.#calls.values()) call.fail(reason);
  }
}
