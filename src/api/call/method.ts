import type { SendReply, Streamed, StreamHandler } from '../../rpc/handlers.js';
import type { Call } from './call.js';
import type { EncodeStreamed, Reply, StreamContext, Traits } from './context.js';
import type { Task, TaskRunner } from './task.js';

export type DuplexCall = Call & StreamContext;

/** What a stage receives from the next one, and offers to the one before it. `Request` is a buffer until it is decoded. */
export type Handler<Request> =
  | { readonly kind: 'unary'; handle(request: Request, call: Call): Promise<Reply> }
  | {
      readonly kind: 'response-stream';
      handle(request: Request, call: Call): AsyncIterable<Uint8Array>;
    }
  | {
      readonly kind: 'duplex';
      open(send: SendReply<EncodeStreamed>, call: DuplexCall): Receiver<Request>;
    };

interface Receiver<Request> extends Omit<StreamHandler<Request>, 'onMessage'> {
  onMessage(request: Request): void;
}

/** One method of the API, as it is declared. `call/pipeline.ts` puts the stages of a call before its handler. */
export interface Method extends Traits {
  readonly path: string;
  readonly codec: Decoders<unknown, unknown>;
  readonly handler: Handler<unknown>;
  /** For a unary method with several steps that all belong to one group. */
  readonly passOn?: (refusal: unknown, call: Call, here: () => Promise<Reply>) => Promise<Reply>;
}

/** A generated method definition, whose codecs can be replaced by faster ones. */
interface Decoders<Request, Known> {
  readonly path: string;
  readonly requestDeserialize: (bytes: Buffer) => Request;
  /** Decodes the usual requests. Returns undefined for all others, which the generated decoder then accepts or rejects. */
  readonly readKnown?: (bytes: Buffer) => Known | undefined;
}

interface Codec<Request, Known, Response, Encoded = Uint8Array> extends Decoders<Request, Known> {
  readonly responseSerialize: (response: Response) => Encoded;
}

const methodOf = <Request, Known>(
  codec: Decoders<Request, Known>,
  traits: Traits,
  handler: Handler<Request | Known>,
): Method => ({ ...traits, path: codec.path, codec, handler });

/** A unary method that consists of one task. If another group has its keys, that group's response is passed back. */
export function oneTask<Request, Known = never>(
  codec: Decoders<Request, Known>,
  traits: Traits,
  tasks: TaskRunner,
  taskOf: (request: Request | Known, call: Call) => Task<Reply>,
): Method {
  const detour = tasks.groups?.detours.call;
  return methodOf(codec, traits, {
    kind: 'unary',
    handle: (request, call) => tasks.run(taskOf(request, call), call, detour),
  });
}

export function unary<Request, Response, Known = never>(
  codec: Codec<Request, Known, Response>,
  traits: Traits,
  handler: (request: Request | Known, call: Call) => Response | Promise<Response>,
): Method {
  // The response is encoded at once, so that the transport knows how much memory it takes.
  return methodOf(codec, traits, {
    kind: 'unary',
    handle: async (request, call) => codec.responseSerialize(await handler(request, call)),
  });
}

/** As `unary`, for a handler that encodes its response. */
export const encodedUnary = <Request, Known = never>(
  codec: Decoders<Request, Known>,
  traits: Traits,
  handle: (request: Request | Known, call: Call) => Promise<Reply>,
): Method => methodOf(codec, traits, { kind: 'unary', handle });

/** The transport asks for the next response when the client has received the previous one. */
export function responseStream<Request, Response>(
  codec: Codec<Request, never, Response>,
  traits: Traits,
  handler: (request: Request, call: Call) => AsyncIterable<Response>,
): Method {
  async function* handle(request: Request, call: Call): AsyncGenerator<Uint8Array> {
    for await (const response of handler(request, call)) yield codec.responseSerialize(response);
  }
  return methodOf(codec, traits, { kind: 'response-stream', handle });
}

/** `open` is called once for each stream. An error that it throws ends the stream. */
export function duplex<Request, Response, Known = never>(
  codec: Codec<Request, Known, Response, Streamed>,
  traits: Traits,
  open: (send: SendReply<Response>, call: DuplexCall) => StreamHandler<Request | Known>,
): Method {
  return methodOf(codec, traits, {
    kind: 'duplex',
    open: (send, call) =>
      open(
        (response, onSent, expectedBytes) =>
          send(() => codec.responseSerialize(response), onSent, expectedBytes),
        call,
      ),
  });
}
