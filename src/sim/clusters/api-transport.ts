import type { MethodContext } from '../../api/call/context.js';
import type { Stub } from '../../api/table.js';
import { CallError, toCallError } from '../../rpc/call-error.js';
import type { Call, CallOptions, DuplexEvents, OpenDuplex } from '../../rpc/call.js';
import type { StreamHandler } from '../../rpc/handlers.js';
import { clusterKey, groupKey, metadataOf, requestIdKey, sessionKey } from '../../rpc/metadata.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import { remoteCall, type MethodEnds } from '../network/calls.js';
import { remoteDuplex } from '../network/streams.js';
import type { SimulatedApi, SimulatedUser } from './api.js';

/** Where a connection from a client to a server begins and ends. */
export interface ClientEnds extends MethodEnds {
  /** The API of the process that receives a request. */
  readonly api: () => SimulatedApi;
  /** Whether the engine offers the etcd API. */
  readonly hasEtcd: boolean;
  /** See `groupKey`. */
  readonly sessionGroup?: string;
  /** Adds the start of its call to a request id. */
  readonly withStart?: ((requestId: string) => string) | undefined;
}

type Headers = Record<string, string | undefined>;

/** A message of a stream in either direction. */
type Frame<Request, Response> = { readonly request: Request } | { readonly response: Response };

const nameOf = ({ path }: { readonly path: string }): string => path.slice(path.lastIndexOf('/') + 1);

/**
 * Calls the methods of a simulated server as a gRPC channel does. The network carries decoded messages, which a diagram can show; they
 * are encoded when they arrive, so the server runs its own decoders.
 */
export class ApiTransport {
  constructor(
    private readonly ends: ClientEnds,
    private readonly user: SimulatedUser = 'application',
  ) {}

  /** The transport also stands for the connection of its calls. */
  get remoteAddress(): string {
    return this.ends.from;
  }

  unary<Request, Response>(stub: Stub<Request, Response>): Call<Request, Response> {
    return this.remote(nameOf(stub), (request, context) =>
      this.ends.api().table.call(stub, request, context),
    );
  }

  /** Returns a unary call whose `handle` runs in the server's process. @param name of its messages in traces and diagrams */
  remote<Request, Response>(
    name: string,
    handle: (request: Request, context: MethodContext) => Promise<Response>,
    fixed: Headers = {},
  ): Call<Request, Response> {
    const call = remoteCall<{ readonly request: Request; readonly headers: Headers }, Response>({
      ...{ ...this.ends, name, mayDuplicate: false },
      handle: ({ request, headers }, signal) => handle(request, this.#context(headers, signal)),
    });
    return (request, options) => {
      const requestId = options.requestId && (this.ends.withStart?.(options.requestId) ?? options.requestId);
      return call({ request, headers: { ...headersOf({ ...options, requestId }), ...fixed } }, options);
    };
  }

  /** Returns a function that opens streams. @param isWatch whether the client waits without a timeout, and can be slow */
  duplex<Request, Response>(
    stub: Stub<Request, Response>,
    headers: Headers,
    isWatch = false,
  ): OpenDuplex<Request, Response> {
    return ({ onMessage, onEnd }) => {
      const stream = remoteDuplex<Frame<Request, Response>>({
        ...{ ...this.ends, name: nameOf(stub), loss: 'stream', hasPings: isWatch },
        accept: (opened) => {
          const api = this.ends.api();
          const signal = new Cancellation();
          const end = (error?: unknown): void => {
            signal.abort();
            opened.end(error === undefined ? undefined : toCallError(error));
          };
          const send = (response: Response, onSent?: () => void): void => {
            opened.send({ response });
            if (onSent !== undefined) api.accept(onSent);
          };
          let handler: StreamHandler<Request> | undefined;
          return {
            // The network ends the stream with an error that is thrown here.
            onMessage: (frame) => {
              handler ??= api.table.open(stub, send, { ...this.#context(headers, signal), end });
              if ('request' in frame) handler.onMessage(frame.request);
            },
            onEnd: () => signal.abort(),
          };
        },
      })({
        onMessage: (frame) => {
          if ('response' in frame) onMessage(frame.response);
        },
        onEnd,
      });
      return {
        send: (request) => stream.send({ request }),
        pendingBytes: 0,
        end: (error) => stream.end(error),
      };
    };
  }

  /** Sends the only request of a stream that needs a leader, and returns its responses. */
  async *stream<Request, Response>(
    stub: Stub<Request, Response>,
    request: Request,
    { signal, timeoutMs }: Partial<Pick<CallOptions, 'signal' | 'timeoutMs'>>,
  ): AsyncGenerator<Response> {
    const received: Response[] = [];
    let end: { readonly error: Error | undefined } | undefined;
    let wake: () => void = () => undefined;
    const events: DuplexEvents<Response> = {
      onMessage: (response) => {
        received.push(response);
        wake();
      },
      onEnd: (error) => {
        end ??= {
          error: error && (error instanceof CallError ? error : failure('UNAVAILABLE', error.message)),
        };
        wake();
      },
    };
    const abort = (): void => events.onEnd(undefined);
    const expire = (): void => events.onEnd(failure('DEADLINE_EXCEEDED', 'the deadline has expired'));
    const deadline = timeoutMs === undefined ? undefined : this.ends.caller.clock.timer(timeoutMs, expire);
    const stream = this.duplex(stub, { hasleader: 'true' }, deadline === undefined)(events);
    signal?.addEventListener('abort', abort);
    stream.send(request);
    try {
      for (;;) {
        yield* received.splice(0);
        if (received.length > 0) continue;
        if (end?.error !== undefined) throw end.error;
        if (end !== undefined || signal?.aborted === true) return;
        await new Promise<void>((resolve) => (wake = resolve));
      }
    } finally {
      signal?.removeEventListener('abort', abort);
      deadline?.cancel();
      stream.end();
    }
  }

  #context(headers: Headers, signal: CancelSignal): MethodContext {
    return {
      metadata: metadataOf({ ...headers, [groupKey]: this.ends.sessionGroup, token: this.user }),
      connection: this,
      signal,
    };
  }
}

export const headersOf = ({
  clusterId,
  requestId,
  session,
}: Partial<Record<'clusterId' | 'requestId' | 'session', string | undefined>>): Headers => ({
  [clusterKey]: clusterId,
  [requestIdKey]: requestId,
  ...(session !== undefined && { [sessionKey]: session }),
});

const failure = (code: 'UNAVAILABLE' | 'DEADLINE_EXCEEDED', message: string): CallError =>
  new CallError({ code, reason: 'UNKNOWN', message });
