import {
  InterceptingCall,
  Metadata,
  status,
  type InterceptingListener,
  type StatusObject,
} from '@grpc/grpc-js';

/** The inner call that grpc-js passes to an interceptor. */
type InterceptedCall = ConstructorParameters<typeof InterceptingCall>[0];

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
class Lane {
  #inFlight: InFlight[] = [];
  #isBusy = false;
  #timer: NodeJS.Timeout | undefined;

  /** @param leave delivers a frame and calls `done` when the next one may follow */
  constructor(
    private readonly link: DirectedLink,
    private readonly leave: (frame: Buffer, done: () => void) => void,
  ) {}

  put(frame: Buffer): void {
    const isOpen = this.link.isOpen();
    const { left, delayMs } = this.link.meet(frame);
    if (!isOpen || left === undefined) return;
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
    this.#isBusy = false;
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  /** Delivers all frames that are due. Must also be called after a change of the link. */
  move(): void {
    while (!this.#isBusy && this.#timer === undefined) {
      const [next] = this.#inFlight;
      if (next === undefined || (next.kind === 'end' && !this.link.isOpen())) return;
      if (next.kind === 'frame' && next.atMs > performance.now()) {
        this.#wait(next.atMs - performance.now());
        return;
      }
      this.#inFlight.shift();
      if (next.kind === 'end') next.act();
      else if (this.link.isOpen()) this.#deliver(next.frame);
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

  #deliver(frame: Buffer): void {
    this.#isBusy = true;
    this.leave(frame, () => {
      this.#isBusy = false;
      this.move();
    });
  }
}

type Outcome = Pick<StatusObject, 'code' | 'details'> & Partial<StatusObject>;

/** A stream of bytes over faulty links: `out` for sent frames, `back` for received ones. */
export class FaultyStream {
  readonly call: InterceptingCall;
  readonly #out: Lane;
  readonly #back: Lane;
  #listener: Partial<InterceptingListener> | undefined;
  /** Whether the caller has received the final status. */
  #hasStatus = false;
  #hasEnded = false;

  /** @param onClose called when both sides have ended */
  constructor(
    private readonly inner: InterceptedCall,
    out: DirectedLink,
    back: DirectedLink,
    private readonly onClose: () => void,
  ) {
    this.#out = new Lane(out, (frame, done) => inner.sendMessageWithContext({ callback: done }, frame));
    this.#back = new Lane(back, (frame, done) => {
      if (!this.#hasStatus) this.#listener?.onReceiveMessage?.(frame);
      done();
    });
    this.call = new InterceptingCall({
      start: (metadata, listener) => this.#start(metadata, listener),
      sendMessageWithContext: (context, frame: Buffer) => {
        this.#out.put(frame);
        // Completes before the delivery. Otherwise each frame would wait for the arrival of the previous one.
        process.nextTick(() => context.callback?.());
      },
      sendMessage: (frame: Buffer) => this.#out.put(frame),
      startRead: () => undefined,
      halfClose: () => this.#out.putEnd(() => inner.halfClose()),
      cancelWithStatus: (code, details) => this.#cancel({ code, details }),
      getPeer: () => inner.getPeer(),
      getAuthContext: () => inner.getAuthContext(),
    });
  }

  /** Call after a change of either link. */
  linkChanged(): void {
    this.#out.move();
    this.#back.move();
  }

  /** Ends both sides at once. */
  fail(details: string): void {
    this.#out.clear();
    this.#back.clear();
    this.#reportStatus({ code: status.UNAVAILABLE, details });
    this.inner.cancelWithStatus(status.UNAVAILABLE, details);
  }

  #start(metadata: Metadata, listener: Partial<InterceptingListener> | undefined): void {
    this.#listener = listener;
    this.inner.start(metadata, {
      onReceiveMetadata: (received: Metadata) => listener?.onReceiveMetadata?.(received),
      onReceiveMessage: (frame: Buffer) => {
        this.#back.put(frame);
        this.inner.startRead();
      },
      onReceiveStatus: (outcome: StatusObject) => {
        this.#hasEnded = true;
        if (this.#hasStatus) this.onClose();
        else this.#back.putEnd(() => this.#reportStatus(outcome));
      },
    });
    // Reads ahead. Otherwise each frame would wait for the delay of the previous one.
    this.inner.startRead();
  }

  /** Reports the status to the caller at once, and to the other side when the link is open. */
  #cancel(outcome: Outcome): void {
    this.#back.clear();
    this.#out.clear();
    this.#out.putEnd(() => this.inner.cancelWithStatus(outcome.code, outcome.details));
    this.#reportStatus(outcome);
  }

  #reportStatus(outcome: Outcome): void {
    if (this.#hasStatus) return;
    this.#hasStatus = true;
    // Like grpc-js, reports the status only after the caller has received the call object.
    process.nextTick(() => this.#listener?.onReceiveStatus?.({ metadata: new Metadata(), ...outcome }));
    if (this.#hasEnded) this.onClose();
  }
}
