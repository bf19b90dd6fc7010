import type { FlowControl, MessageInParts, RequestMetadata } from '../grpc-server/call.js';
import type { Frontend } from '../replica/service-backend.js';
import { checkedDecoder } from '../rpc/decoding.js';
import type { SendReply, StreamHandler } from '../rpc/handlers.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import type { Rights } from './access/rights.js';

/** What a method knows of its call, whichever transport has received it. */
export interface MethodContext {
  readonly metadata: RequestMetadata;
  /** Identifies the client, for its certificate and so that clients take turns under load. */
  readonly connection: object;
  /** Aborts when the client cancels or disconnects, or the deadline expires. */
  readonly signal: CancelSignal;
  /** The rights of the client, if the table has already identified it. */
  readonly rights?: Rights;
  /** A replica of another group has received the call, and has checked the rights unless `isAnonymous`. */
  readonly isPassedOn?: boolean;
  /** That replica has not applied `AuthEnable`, so it has checked nothing. */
  readonly isAnonymous?: boolean;
  /** Wraps the requests that the call makes to the replica, for tracing. */
  readonly intercept?: ((frontend: Frontend) => Frontend) | undefined;
}

export interface StreamContext extends MethodContext {
  /** Ends the stream after the responses that were already sent. */
  readonly end: (error?: unknown) => void;
  /** Undefined if the transport has no flow control. */
  readonly flow?: FlowControl;
}

/** Encodes a response. The transport calls it when the client can receive the bytes, so a slow client holds no copy of its values. */
export type Encode<Bytes = Uint8Array> = () => Bytes;

/**
 * What a client needs if access control is enabled:
 * - `none`: not even credentials
 * - `user`: the credentials of any user
 * - `admin`: the role `root`
 * - `keys`: credentials, and rights to the keys of each request, which `Caller` checks
 */
export type Permission = 'none' | 'user' | 'admin' | 'keys';

/**
 * When a call is checked again, because the state that admitted it can be behind (R23):
 * - `by-caller`: `Caller` checks each read after its barrier, and fences each write. The default for `keys`
 * - `before-response`: for a method that changes nothing, and can work without a majority. The default for `user`
 * - `after-barrier`: the handler runs after a barrier of its own. The default for `admin`
 */
export type Recheck = 'by-caller' | 'before-response' | 'after-barrier';

/** What several methods have in common. */
export interface Traits {
  readonly permission: Permission;
  readonly recheck?: Recheck;
  /** Whether the barrier of `after-barrier` waits for an election. Default: the call is rejected as not executed. */
  readonly waitsForLeader?: boolean;
  /** Default: the limit of the server. */
  readonly receiveLimitBytes?: number;
  /** Whether each unary response names the leader, if that is another replica. */
  readonly namesLeader?: boolean;
  /** Translates what the handler of a unary method or a response stream throws. */
  readonly toError?: (error: unknown) => unknown;
}

/** One method of the API, from the bytes of its requests to those of its responses. Its errors are `CallError`. */
export type Method = Traits & { readonly path: string } & (
    | {
        readonly kind: 'unary';
        readonly handle: (
          request: Buffer,
          context: MethodContext,
        ) => Promise<Encode<Uint8Array | MessageInParts>>;
      }
    | {
        readonly kind: 'response-stream';
        readonly handle: (request: Buffer, context: MethodContext) => AsyncIterable<Uint8Array>;
      }
    | {
        readonly kind: 'duplex';
        readonly open: (send: SendReply<Encode>, context: StreamContext) => StreamHandler<Buffer>;
      }
  );

/** A generated method definition, whose codecs can be replaced by faster ones. */
interface Definition<Request, Known, Response, Bytes = Uint8Array> {
  readonly path: string;
  readonly requestDeserialize: (bytes: Buffer) => Request;
  /** Decodes the usual requests. Returns undefined for all others, which the generated decoder then accepts or rejects. */
  readonly readKnown?: (bytes: Buffer) => Known | undefined;
  readonly responseSerialize: (response: Response) => Bytes;
}

function decoderOf<Request, Known>(
  definition: Pick<Definition<Request, Known, never>, 'requestDeserialize' | 'readKnown'>,
): (bytes: Buffer) => Request | Known {
  const { readKnown } = definition;
  const decode = checkedDecoder(definition);
  return readKnown === undefined ? decode : (bytes) => readKnown(bytes) ?? decode(bytes);
}

export function unary<Request, Response, Known = never>(
  definition: Definition<Request, Known, Response, Uint8Array | MessageInParts>,
  traits: Traits,
  handler: (request: Request | Known, context: MethodContext) => Response | Promise<Response>,
): Method {
  const { path, responseSerialize } = definition;
  const { toError } = traits;
  const decode = decoderOf(definition);
  const handle = async (bytes: Buffer, context: MethodContext) => {
    const request = decode(bytes);
    try {
      const response = await handler(request, context);
      return () => responseSerialize(response);
    } catch (error) {
      throw toError?.(error) ?? error;
    }
  };
  return { ...traits, path, kind: 'unary', handle };
}

/** The transport asks for the next response when the client has received the previous one. */
export function responseStream<Request, Response>(
  definition: Definition<Request, never, Response>,
  traits: Traits,
  handler: (request: Request, context: MethodContext) => AsyncIterable<Response>,
): Method {
  const { path, responseSerialize } = definition;
  const { toError } = traits;
  const decode = checkedDecoder(definition);
  async function* handle(bytes: Buffer, context: MethodContext): AsyncGenerator<Uint8Array> {
    const request = decode(bytes);
    try {
      for await (const response of handler(request, context)) yield responseSerialize(response);
    } catch (error) {
      throw toError?.(error) ?? error;
    }
  }
  return { ...traits, path, kind: 'response-stream', handle };
}

/** `open` is called once for each stream. An error that it throws ends the stream. */
export function duplex<Request, Response, Known = never>(
  definition: Definition<Request, Known, Response>,
  traits: Traits,
  open: (send: SendReply<Response>, context: StreamContext) => StreamHandler<Request | Known>,
): Method {
  const { path, responseSerialize } = definition;
  const decode = decoderOf(definition);
  return {
    ...{ ...traits, path, kind: 'duplex' },
    open: (send, context) => {
      const handler = open((response, onSent) => send(() => responseSerialize(response), onSent), context);
      return { ...handler, onMessage: (bytes) => handler.onMessage(decode(bytes)) };
    },
  };
}
