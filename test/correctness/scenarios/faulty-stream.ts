import type { Progress, ServerCall, StreamReceiver } from '../../../src/grpc-server/call.js';
import { ReceiveWindow } from '../../../src/grpc-server/receive-window.js';
import { overriding } from '../../support/wrapped-call.js';
import { failOverCut } from './peer-calls.js';

/** Faults of one direction of a stream. */
export interface DirectedLink {
  /** Whether the link currently delivers frames. */
  readonly isOpen: () => boolean;
  /** Applies loss and delay to a sent frame. `left` contains the remaining messages; undefined if all are lost. */
  readonly meet: (frame: Buffer) => { readonly left: Buffer | undefined; readonly delayMs: number };
}

type InFlight =
  | { readonly kind: 'frame'; readonly frame: Buffer; readonly atMs: number }
  | { readonly kind: 'end'; readonly act: () => void };

/**
 * One direction of a stream. Delivers frames in order, with delay and loss. The end of the stream waits until the link is open,
 * as a real transport would retransmit it.
 */
export class Lane {
  #inFlight: InFlight[] = [];
  #timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly link: DirectedLink,
    private readonly deliver: (frame: Buffer, onSent?: () => void) => void,
  ) {}

  /** A frame that is not held back remains under the flow control of the transport. */
  put(frame: Buffer, onSent?: () => void): void {
    const { left, delayMs } = this.link.meet(frame);
    const isLost = !this.link.isOpen() || left === undefined;
    if (!isLost && delayMs === 0 && this.#inFlight.length === 0) {
      this.deliver(left, onSent);
      return;
    }
    // Otherwise each frame would wait for the delay of the previous one.
    if (onSent !== undefined) process.nextTick(onSent);
    if (isLost) return;
    this.#inFlight.push({ kind: 'frame', frame: left, atMs: performance.now() + delayMs });
    this.move();
  }

  putEnd(act: () => void): void {
    this.#inFlight.push({ kind: 'end', act });
    this.move();
  }

  /** Drops all frames in flight. */
  clear(): void {
    this.#inFlight = [];
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  /** Delivers all frames that are due. Must also be called after a change of the link. */
  move(): void {
    while (this.#timer === undefined) {
      const [next] = this.#inFlight;
      if (next === undefined || (next.kind === 'end' && !this.link.isOpen())) return;
      if (next.kind === 'frame' && next.atMs > performance.now()) {
        this.#wait(next.atMs - performance.now());
        return;
      }
      this.#inFlight.shift();
      if (next.kind === 'end') next.act();
      else if (this.link.isOpen()) this.deliver(next.frame);
    }
  }

  #wait(ms: number): void {
    this.#timer = setTimeout(
      () => {
        this.#timer = undefined;
        this.move();
      },
      Math.max(0, Math.ceil(ms)),
    );
  }
}

/**
 * Returns the counters of a connection without the bytes that have come over a cut link. A replica would take those for a slow
 * transfer, and wait for its peer. The function must also be called after a change of the link.
 */
function progressOver(link: DirectedLink, { flow }: ServerCall): () => Progress {
  let wasOpen = link.isOpen();
  let seenBytes = 0;
  let deliveredBytes = 0;
  return () => {
    const real = flow.progress!();
    if (wasOpen) deliveredBytes += real.deliveredBytes - seenBytes;
    seenBytes = real.deliveredBytes;
    wasOpen = link.isOpen();
    return { sentBytes: real.sentBytes, deliveredBytes };
  };
}

/** Likewise, the client would take the receipts of the server's connection for progress, although they cannot cross a cut link. */
function withholdReceipts(links: readonly DirectedLink[], call: ServerCall): void {
  const window: unknown = Reflect.get(Reflect.get(call, 'host') as object, 'receiveWindow');
  if (!(window instanceof ReceiveWindow)) throw new TypeError('the connection has no receive window');
  window.onChunk = (bytes, nowMs) => {
    if (links.every((link) => link.isOpen())) ReceiveWindow.prototype.onChunk.call(window, bytes, nowMs);
  };
}

/** The server's end of a stream over faulty links: `out` for the frames of the client, `back` for those of the server. */
export class FaultyStream implements StreamReceiver {
  readonly #out: Lane;
  readonly #back: Lane;
  /** The call as its handler sees it. */
  readonly #served: ServerCall;
  readonly #receiver: StreamReceiver;
  readonly #progress: () => Progress;

  /** @param onClose called when both sides have ended */
  constructor(
    private readonly call: ServerCall,
    open: (call: ServerCall) => StreamReceiver,
    { out, back }: { readonly out: DirectedLink; readonly back: DirectedLink },
    private readonly onClose: () => void,
  ) {
    this.#out = new Lane(out, (frame) => this.#receiver.onMessage(frame));
    this.#back = new Lane(back, (frame, onSent) => call.send(frame, onSent));
    this.#progress = progressOver(out, call);
    withholdReceipts([out, back], call);
    this.#served = overriding(call, {
      flow: overriding(call.flow, { progress: this.#progress }),
      onCancel: undefined,
      send: (frame, onSent) => {
        this.#back.put(Buffer.from(frame.buffer, frame.byteOffset, frame.length), onSent);
        return true;
      },
      end: (status) =>
        this.#back.putEnd(() => {
          call.end(status);
          onClose();
        }),
    });
    call.onCancel = () => {
      this.#clear();
      this.#out.putEnd(() => {
        this.#served.onCancel?.();
        onClose();
      });
    };
    this.#receiver = open(this.#served);
  }

  readonly onMessage = (frame: Buffer): void => this.#out.put(frame);
  readonly onHalfClose = (): void => this.#out.putEnd(() => this.#receiver.onHalfClose());

  /** Call after a change of either link. */
  linkChanged(): void {
    this.#progress();
    this.#out.move();
    this.#back.move();
  }

  /** Ends both sides at once. */
  fail(): void {
    this.#clear();
    failOverCut(this.call, this.#served.onCancel);
    this.onClose();
  }

  #clear(): void {
    this.#out.clear();
    this.#back.clear();
  }
}
