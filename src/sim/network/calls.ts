import type { ReplicaId } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { Call, CallOptions, StreamCall } from '../../rpc/call.js';
import { CallError, toCallError } from '../../rpc/call-error.js';
import { recordingRefusals, translateRefusal } from '../../rpc/peer-method.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Connection, DirectedLink } from './connection.js';
import type { Network } from './network.js';

/** A method of a process on another host. */
export interface RemoteMethod<Request, Reply> extends DirectedLink {
  readonly network: Network;
  readonly caller: SimulatedProcess;
  /** The process that listens on the other host; undefined if there is none. */
  readonly callee: () => SimulatedProcess | undefined;
  /** Handles a request in the callee's process. */
  readonly handle: (request: Request, signal: CancelSignal) => Promise<Reply>;
  /** Whether the network may duplicate the request. */
  readonly mayDuplicate: boolean;
}

/** The processes between which methods are called. */
export type MethodEnds = Pick<RemoteMethod<never, never>, 'network' | 'from' | 'to' | 'caller' | 'callee'>;

/** Creates a unary call over the simulated network. Requests and replies are subject to loss and delay. */
export const remoteCall =
  <Request, Reply>(method: RemoteMethod<Request, Reply>): Call<Request, Reply> =>
  (request, options) =>
    new Promise<Reply>((resolve, reject) =>
      new PendingCall(method, request, options, { resolve, reject }).start(),
    );

/** Creates a call to a peer, which records refusals as real replicas do. */
export const remotePeerCall = <Request, Reply>(
  registry: PeerRegistry,
  peer: ReplicaId,
  method: RemoteMethod<Request, Reply>,
): Call<Request, Reply> => recordingRefusals(registry, peer, remoteCall(method));

interface Settlement<Reply> {
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: CallError) => void;
}

class PendingCall<Request, Reply> {
  readonly #callee: SimulatedProcess | undefined;
  /** Aborts at the callee. */
  readonly #ended = new Cancellation();
  readonly #cleanups: (() => void)[] = [];
  #connection: Connection | undefined;
  #isSettled = false;

  constructor(
    private readonly method: RemoteMethod<Request, Reply>,
    private readonly request: Request,
    private readonly options: CallOptions,
    private readonly settlement: Settlement<Reply>,
  ) {
    this.#callee = method.callee();
  }

  start(): void {
    const { network, caller, from, to } = this.method;
    const { timeoutMs, signal } = this.options;
    const callee = this.#callee;
    const deadline = caller.clock.timer(timeoutMs, () =>
      this.#abandon('DEADLINE_EXCEEDED', `no answer within ${timeoutMs} ms`),
    );
    const cancel = () => this.#abandon('CANCELLED', 'the caller has cancelled the call');
    this.#cleanups.push(
      () => deadline.cancel(),
      () => signal?.removeEventListener('abort', cancel),
    );
    const refuse = () => this.#fail('UNAVAILABLE', `connection refused by ${to}`);
    signal?.addEventListener('abort', cancel);
    if (signal?.aborted === true) cancel();
    else if (callee === undefined) caller.after(network.delayMs(), refuse);
    else {
      // The machine of an ended process resets its connections. The reset may be lost.
      const reset = () => network.send({ from: to, to: from, name: 'reset' }, '', caller, refuse);
      this.#cleanups.push(callee.onEnd(reset));
      network.connections.connect(
        this.method,
        caller,
        callee,
        (connection) => this.#send(connection, callee),
        () => this.#fail('UNAVAILABLE', `no connection to ${to}`),
      );
    }
  }

  #settle(complete: () => void): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    for (const clean of this.#cleanups) clean();
    complete();
  }

  #fail(code: 'UNAVAILABLE' | 'DEADLINE_EXCEEDED' | 'CANCELLED', message: string): void {
    this.#settle(() => this.settlement.reject(new CallError({ code, reason: 'UNKNOWN', message })));
  }

  /** Rejects the call and sends a cancellation to the callee. */
  #abandon(code: 'DEADLINE_EXCEEDED' | 'CANCELLED', message: string): void {
    const { network, from, to, name } = this.method;
    const abort = () => this.#ended.abort();
    network.send({ from, to, name: `${name} cancel` }, '', this.#callee, abort, this.#connection);
    this.#fail(code, message);
  }

  #send(connection: Connection, callee: SimulatedProcess): void {
    if (this.#isSettled) return;
    const { method, request } = this;
    this.#connection = connection;
    this.#cleanups.push(
      connection.onBreak(() => this.#fail('UNAVAILABLE', `the connection to ${method.to} broke`)),
    );
    const arrive = () => this.#handle(callee, true);
    if (method.mayDuplicate) {
      const again = () => this.#handle(callee, false);
      method.network.sendWithDuplicates(method, request, callee, arrive, again, connection);
    } else method.network.send(method, request, callee, arrive, connection);
  }

  /** Handles the request in the callee's process. Only the first copy is answered. */
  #handle(callee: SimulatedProcess, isFirst: boolean): void {
    const { method, request, settlement } = this;
    // The deadline travels with the request, and the callee enforces it by its own clock.
    const deadline = callee.clock.timer(this.options.timeoutMs, () => this.#ended.abort());
    invoke(() => method.handle(request, this.#ended)).then(
      (reply) => {
        deadline.cancel();
        if (isFirst) this.#reply(reply, () => settlement.resolve(reply));
      },
      (error: unknown) => {
        deadline.cancel();
        const callError = toCallError(translateRefusal(error));
        if (isFirst) this.#reply(callError, () => settlement.reject(callError));
      },
    );
  }

  #reply(reply: unknown, complete: () => void): void {
    const { network, caller, from, to, name } = this.method;
    const link = { from: to, to: from, name: `${name} reply`, request: this.request };
    network.send(link, reply, caller, () => this.#settle(complete), this.#connection);
  }
}

/** Turns a synchronous throw into a rejection. */
const invoke = async <Reply>(handle: () => Promise<Reply>): Promise<Reply> => handle();

/** A server-streaming method of a process on another host. */
export interface RemoteStream<Request, Chunk> extends DirectedLink {
  readonly network: Network;
  readonly caller: SimulatedProcess;
  readonly callee: () => SimulatedProcess | undefined;
  /** Runs in the callee's process. */
  readonly handle: (request: Request, signal: CancelSignal) => AsyncIterable<Chunk>;
}

/**
 * Creates a server-streaming call. Each chunk is requested and sent as a separate call; a lost one ends the stream.
 */
export const remoteStream =
  <Request, Chunk>(method: RemoteStream<Request, Chunk>): StreamCall<Request, Chunk> =>
  (request, { signal }) =>
    chunks(method, request, signal);

/** Timeout for one chunk, on the caller's clock. */
const chunkTimeoutMs = 2000;

async function* chunks<Request, Chunk>(
  method: RemoteStream<Request, Chunk>,
  request: Request,
  signal: CancelSignal,
): AsyncGenerator<Chunk> {
  const callee = method.callee();
  const ended = new Cancellation();
  let source: AsyncIterator<Chunk> | undefined;
  const requestChunk = remoteCall<unknown, IteratorResult<Chunk, unknown>>({
    ...method,
    // A stream ends with the process that served its first chunk.
    callee: () => (callee === method.callee() ? callee : undefined),
    handle: () => {
      source ??= method.handle(request, ended)[Symbol.asyncIterator]();
      return source.next();
    },
    mayDuplicate: false,
  });
  try {
    for (let message: unknown = request; ; message = 'next') {
      const { done, value } = await requestChunk(message, { timeoutMs: chunkTimeoutMs, signal });
      if (done === true) return;
      yield value;
    }
  } finally {
    const { network, from, to, name } = method;
    network.send({ from, to, name: `${name} cancel` }, '', callee, () => ended.abort());
  }
}
