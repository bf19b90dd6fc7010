import type { Client, MethodDefinition } from '@grpc/grpc-js';
import type { Envelope } from '../replicated-log/header.js';
import type { ReplicaId } from '../replicated-log/ids.js';
import { PeerRefusal, type PeerRegistry } from '../replicated-log/peer-registry.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import { errorMessage } from '../runtime/errors.js';
import { byteCallWithDeadline } from './byte-stream.js';
import type { Call, StreamCall } from './call.js';
import { CallError, type CallReason } from './call-error.js';
import { streamCall } from './channel.js';
import { serveReplyStream, serveUnary, type CallContext, type HandlerHooks } from './handlers.js';
import type { Server } from './server.js';

/** Converts envelopes to and from generated messages. `read` throws if the message is invalid. */
export interface Codec<Body, Message> {
  readonly write: (envelope: Envelope<Body>) => Message;
  readonly read: (message: Message) => Envelope<Body>;
}

const refusalToCallError = (refusal: PeerRefusal): CallError => {
  switch (refusal.refusal) {
    case 'closed':
    case 'not-introduced':
      return new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message: refusal.message });
    case 'garbled':
      return new CallError({ code: 'INVALID_ARGUMENT', reason: 'BAD_REQUEST', message: refusal.message });
    case 'changed-incarnation':
      return new CallError({
        code: 'FAILED_PRECONDITION',
        reason: 'CHANGED_INCARNATION',
        message: refusal.message,
      });
    case 'wrong-receiver':
      return new CallError({
        code: 'FAILED_PRECONDITION',
        reason: 'WRONG_RECEIVER',
        message: refusal.message,
      });
    case 'removed-sender':
      return new CallError({
        code: 'FAILED_PRECONDITION',
        reason: 'MEMBER_REMOVED',
        message: refusal.message,
      });
    default:
      return new CallError({ code: 'FAILED_PRECONDITION', reason: 'PEER_REFUSED', message: refusal.message });
  }
};

/** Converts a `PeerRefusal` to the error that the peer receives. Returns other errors unchanged. */
export const translateRefusal = (error: unknown): unknown =>
  error instanceof PeerRefusal ? refusalToCallError(error) : error;

/** @throws PeerRefusal, after counting it */
export function decodeRequest<Body, Message>(
  registry: PeerRegistry,
  codec: Codec<Body, Message>,
  message: Message,
): Envelope<Body> {
  try {
    return codec.read(message);
  } catch (error) {
    throw registry.refuse('garbled', errorMessage(error));
  }
}

export const countMalformed = (registry: PeerRegistry): HandlerHooks => ({
  onMalformed: (problem) => registry.refuse('garbled', problem),
});

/** Serves a unary method for peers. Refuses and counts invalid messages, which never reach `handle`. */
export function servePeerMethod<Body, Message, Reply, ReplyMessage>(
  server: Server,
  registry: PeerRegistry,
  method: MethodDefinition<Message, ReplyMessage>,
  request: Codec<Body, Message>,
  reply: Codec<Reply, ReplyMessage>,
  handle: (request: Envelope<Body>) => Promise<Envelope<Reply>>,
): void {
  const answer = async (message: Message): Promise<ReplyMessage> => {
    try {
      return reply.write(await handle(decodeRequest(registry, request, message)));
    } catch (error) {
      throw translateRefusal(error);
    }
  };
  serveUnary(server, method, answer, countMalformed(registry));
}

const refusalReasons: ReadonlySet<CallReason> = new Set([
  'PEER_REFUSED',
  'WRONG_RECEIVER',
  'MEMBER_REMOVED',
  'CHANGED_INCARNATION',
]);

/** Stores a refusal by a peer for the status output. */
export const recordRefusal = (registry: PeerRegistry, peer: ReplicaId, error: unknown): void => {
  if (!(error instanceof CallError)) return;
  if (refusalReasons.has(error.reason)) {
    registry.markRefusing(peer, error.message);
  }
};

/**
 * Serves a method with a streamed reply for peers. `handle` must validate the header of the request. Errors of `handle` end
 * the stream.
 */
export function servePeerStream<Body, Message, Reply, ReplyMessage>(
  server: Server,
  registry: PeerRegistry,
  method: MethodDefinition<Message, ReplyMessage>,
  request: Codec<Body, Message>,
  reply: Codec<Reply, ReplyMessage>,
  handle: (request: Envelope<Body>, signal: CancelSignal) => AsyncIterable<Envelope<Reply>>,
): void {
  const answers = async function* (message: Message, { signal }: CallContext) {
    try {
      for await (const envelope of handle(decodeRequest(registry, request, message), signal)) {
        yield reply.write(envelope);
      }
    } catch (error) {
      throw translateRefusal(error);
    }
  };
  serveReplyStream(server, method, answers, countMalformed(registry));
}

/** Returns a function that calls a method of a peer with a streamed reply. Stores refusals for the status output. */
export function peerStream<Body, Message, Reply, ReplyMessage>(
  registry: PeerRegistry,
  peer: ReplicaId,
  channel: Client,
  method: MethodDefinition<Message, ReplyMessage>,
  request: Codec<Body, Message>,
  reply: Codec<Reply, ReplyMessage>,
): StreamCall<Envelope<Body>, Envelope<Reply>> {
  const call = streamCall(channel, method);
  return async function* (envelope, options) {
    try {
      for await (const answer of call(request.write(envelope), options)) {
        registry.markAccepting(peer);
        yield reply.read(answer);
      }
    } catch (error) {
      recordRefusal(registry, peer, error);
      throw error;
    }
  };
}

/** Returns the same call. It also stores whether the peer accepts the calls of this replica. */
export const recordingRefusals =
  <Request, Reply>(
    registry: PeerRegistry,
    peer: ReplicaId,
    call: Call<Request, Reply>,
  ): Call<Request, Reply> =>
  async (request, options) => {
    try {
      const answer = await call(request, options);
      registry.markAccepting(peer);
      return answer;
    } catch (error) {
      recordRefusal(registry, peer, error);
      throw error;
    }
  };

/** The largest command needs this long at 140 kbit/s. */
const transferLimitMs = 600_000;

/** Returns a function that calls a unary method of a peer. Stores refusals for the status output. */
export function peerCall<Body, Message, Reply, ReplyMessage>(
  registry: PeerRegistry,
  peer: ReplicaId,
  channel: Client,
  method: MethodDefinition<Message, ReplyMessage>,
  request: Codec<Body, Message>,
  reply: Codec<Reply, ReplyMessage>,
): Call<Envelope<Body>, Envelope<Reply>> {
  const call = recordingRefusals(registry, peer, byteCallWithDeadline(channel, method.path));
  return async (envelope, options) => {
    const message = method.requestSerialize(request.write(envelope));
    const answer = await call(message, { ...options, transferLimitMs });
    try {
      return reply.read(method.responseDeserialize(answer));
    } catch (error) {
      throw registry.refuse('garbled', errorMessage(error), peer);
    }
  };
}
