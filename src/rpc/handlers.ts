import type { MethodDefinition } from '@grpc/grpc-js';
import {
  refusedStream,
  type FlowControl,
  type MessageInParts,
  type MethodHandler,
  type ServerCall,
} from '../grpc-server/call.js';
import type { MessagePart } from '../grpc-server/message-parts.js';
import { waitingReplyBytes } from '../grpc-server/send-queue.js';
import { Cancellation, type CancelSignal } from '../runtime/cancellation.js';
import { ReadRepeatable } from '../runtime/table.js';
import { clientCancelled, toCallError, type CallError } from './call-error.js';
import { checkedDecoder, MalformedRequest } from './decoding.js';
import type { Server } from './server.js';
import { routingTrailers, toCallStatus } from './status.js';

/** What a server uses of a generated method. */
export type ServedMethod<Request, Reply> = Pick<
  MethodDefinition<Request, Reply>,
  'path' | 'requestDeserialize' | 'responseSerialize'
>;

export interface CallContext {
  /** Aborts when the client cancels or disconnects, or the deadline passes. */
  readonly signal: CancelSignal;
  readonly call: Pick<ServerCall, 'path' | 'metadata' | 'socket' | 'uploads' | 'timeLimit'>;
}

export interface HandlerHooks {
  /** Called for each request that does not decode. */
  readonly onMalformed?: (problem: string) => void;
  /** Called when a handler throws anything but `CallError`. The client receives INTERNAL. */
  readonly onFailure?: (error: unknown) => void;
  /** Translates an error in the encoding of a unary reply, whose values can be gone when a slow client takes it. */
  readonly toEncodingError?: ((error: unknown) => unknown) | undefined;
  /** The address of the leader if that is another replica. Sent with each reply of a unary method. */
  readonly leader?: (() => string | undefined) | undefined;
  /** The hash of the members' addresses, which is sent wherever `leader` is. */
  readonly members?: () => number;
  /** The largest request. Default: the limit of the server. */
  readonly receiveLimitBytes?: number | undefined;
}

const add = (
  server: Server,
  path: string,
  { receiveLimitBytes }: HandlerHooks,
  handler: MethodHandler,
): void => server.add(path, receiveLimitBytes === undefined ? handler : { ...handler, receiveLimitBytes });

const handlerError = (error: unknown, hooks: HandlerHooks): CallError => {
  const failure = toCallError(error);
  if (failure !== error) hooks.onFailure?.(error);
  else if (failure instanceof MalformedRequest) hooks.onMalformed?.(failure.problem);
  return failure;
};

/** A waiting response keeps no more of its request than the transport counts for it, and not the chunk in which that arrived. */
const keptCopyOf = (request: Buffer | undefined): Buffer | undefined =>
  request !== undefined && request.length <= waitingReplyBytes ? Buffer.from(request) : undefined;

/** Serves a unary method. Errors become a status with trailers. */
export function serveUnary<Request, Reply>(
  server: Server,
  method: ServedMethod<Request, Reply>,
  handler: (request: Request, context: CallContext) => Promise<Reply>,
  hooks: HandlerHooks = {},
): void {
  const decode = checkedDecoder(method);
  mountUnary(
    server,
    method.path,
    method.responseSerialize,
    (bytes, context, respond, fail) => void handler(decode(bytes), context).then(respond, fail),
    hooks,
  );
}

/**
 * As `serveUnary`, for a handler that decodes its request. A long response can be encoded while the client receives it.
 *
 * If `serialize` throws `ReadRepeatable`, the handler runs again. The client has seen nothing of the first response, so the later one is
 * as valid. A response is serialized only when its client can take it, so a client that stalls causes no repetitions.
 */
export function mountUnary<Reply>(
  server: Server,
  path: string,
  serialize: (reply: Reply) => Uint8Array | MessageInParts,
  handler: (
    request: Buffer,
    context: CallContext,
    respond: (reply: Reply) => void,
    fail: (error: unknown) => void,
  ) => void,
  hooks: HandlerHooks,
  expectedBytesOf?: (reply: Reply) => number,
): void {
  const handle = (message: Buffer, call: ServerCall): void => {
    const signal = new Cancellation();
    call.onCancel = () => signal.abort();
    const fail = (error: unknown): void => {
      const failure = handlerError(error, hooks);
      // Thousands of calls can be cancelled at once, when a client disconnects.
      if (!signal.aborted) call.end(toCallStatus(failure));
    };
    let request: Buffer | undefined = message;
    const respond = (reply: Reply): void => {
      const send = (): void => {
        try {
          call.reply(serialize(reply), hooks.leader && routingTrailers(hooks.leader(), hooks.members?.()));
          request = undefined;
        } catch (error) {
          if (error instanceof ReadRepeatable && request !== undefined) run(request);
          else fail(hooks.toEncodingError?.(error) ?? error);
        }
      };
      // A long response that is encoded already would save no memory by waiting, and the transport would count too little for it.
      if (reply instanceof Uint8Array && reply.length > waitingReplyBytes) send();
      else call.whenTaken(send, expectedBytesOf?.(reply));
      request = keptCopyOf(request);
    };
    const run = (bytes: Buffer): void => {
      try {
        handler(bytes, { signal, call }, respond, fail);
      } catch (error) {
        fail(error);
      }
    };
    run(message);
  };
  add(server, path, hooks, { request: 'single', handle });
}

/** Serves a method with a streamed reply. The next reply is requested only after the client's flow control allows it. */
export function serveReplyStream<Request, Reply>(
  server: Server,
  method: ServedMethod<Request, Reply>,
  handler: (request: Request, context: CallContext) => AsyncIterable<Reply>,
  hooks: HandlerHooks = {},
): void {
  const decode = checkedDecoder(method);
  mountReplyStream(
    server,
    method.path,
    method.responseSerialize,
    (bytes, context) => handler(decode(bytes), context),
    hooks,
  );
}

/** As `serveReplyStream`, for a handler that decodes its request. */
export function mountReplyStream<Reply>(
  server: Server,
  path: string,
  serialize: (reply: Reply) => Uint8Array,
  handler: (request: Buffer, context: CallContext) => AsyncIterable<Reply>,
  hooks: HandlerHooks,
): void {
  const handle = async (message: Buffer, call: ServerCall): Promise<void> => {
    const signal = new Cancellation();
    let proceed: () => void = () => undefined;
    call.onCancel = () => {
      signal.abort();
      proceed();
    };
    const send = (reply: Reply) =>
      new Promise<void>((resolve) => {
        proceed = resolve;
        if (call.send(serialize(reply), resolve)) resolve();
      });
    try {
      for await (const reply of handler(message, { signal, call })) {
        if (signal.aborted) return;
        await send(reply);
      }
      call.end(ok);
    } catch (error) {
      call.end(toCallStatus(handlerError(error, hooks)));
    }
  };
  add(server, path, hooks, {
    request: 'single',
    handle: (message, call) => void handle(message, call),
  });
}

const ok = { code: 0 };

export interface StreamContext extends CallContext {
  /** Ends the stream after the replies already sent, with the status of `error`. No message is received afterwards. */
  readonly end: (error?: unknown) => void;
  readonly flow: FlowControl;
}

export interface StreamHandler<Request> {
  /** Handles one message. A thrown error ends the stream. */
  readonly onMessage: (request: Request) => void;
  /** Called when the client has sent its last message. The stream ends when the promise resolves. */
  readonly onHalfClose: () => Promise<void>;
  /** Called once when the stream has ended, unless the handler called `end`. */
  readonly onEnd?: (error: CallError | undefined) => void;
}

/** Sends one reply. `onSent` is called when the transport has accepted the reply under its flow control. */
export type SendReply<Reply> = (reply: Reply, onSent?: () => void, expectedBytes?: number) => void;

/** What a stream sends next. Undefined withdraws a reply that has become obsolete while it waited for a slow client. */
export type Streamed = Uint8Array | MessagePart | undefined;

function sendStreamed(call: ServerCall, streamed: Streamed, onSent: (() => void) | undefined): void {
  if (streamed instanceof Uint8Array) call.send(streamed, onSent);
  else if (streamed !== undefined) call.sendMessagePart(streamed, onSent);
  else if (onSent !== undefined) queueMicrotask(onSent);
}

/** Serves a bidirectional method. `open` is called once for each stream. An error that it throws ends the stream. */
export function mountStream<Reply>(
  server: Server,
  path: string,
  serialize: (reply: Reply) => Streamed,
  open: (send: SendReply<Reply>, context: StreamContext) => StreamHandler<Buffer>,
  hooks: HandlerHooks,
): void {
  add(server, path, hooks, {
    request: 'stream',
    open: (call) => {
      const signal = new Cancellation();
      /** Returns whether the stream was open. */
      const end = (error: CallError | undefined): boolean => {
        if (signal.aborted) return false;
        signal.abort();
        call.end(error === undefined ? ok : toCallStatus(error));
        return true;
      };
      const send: SendReply<Reply> = (reply, onSent, expectedBytes) => {
        if (!signal.aborted)
          call.whenTaken(() => sendStreamed(call, serialize(reply), onSent), expectedBytes);
      };
      const endByHandler = (error?: unknown) =>
        end(error === undefined ? undefined : handlerError(error, hooks));
      let handler: StreamHandler<Buffer>;
      try {
        handler = open(send, { signal, call, end: endByHandler, flow: call.flow });
      } catch (error) {
        endByHandler(error);
        return refusedStream;
      }
      /** Ends the stream for another reason than a call of `end` by the handler. */
      const close = (error: CallError | undefined) => {
        if (end(error)) handler.onEnd?.(error);
      };
      const fail = (error: unknown) => close(handlerError(error, hooks));
      call.onCancel = () => {
        if (signal.aborted) return;
        signal.abort();
        handler.onEnd?.(clientCancelled());
      };
      return {
        onMessage: (message) => {
          if (signal.aborted) return;
          try {
            handler.onMessage(message);
          } catch (error) {
            fail(error);
          }
        },
        onHalfClose: () => void handler.onHalfClose().then(() => close(undefined), fail),
      };
    },
  });
}
