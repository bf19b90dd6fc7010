import type { MethodDefinition } from '@grpc/grpc-js';
import { checkedDecoder } from '../../src/rpc/decoding.js';
import {
  mountStream,
  type HandlerHooks,
  type SendReply,
  type StreamContext,
  type StreamHandler,
} from '../../src/rpc/handlers.js';
import type { Server } from '../../src/rpc/server.js';

/** As `mountStream`, for a handler that receives decoded requests. */
export function serveStream<Request, Reply>(
  server: Server,
  method: Pick<MethodDefinition<Request, Reply>, 'path' | 'requestDeserialize' | 'responseSerialize'>,
  open: (send: SendReply<Reply>, context: StreamContext) => StreamHandler<Request>,
  hooks: HandlerHooks = {},
): void {
  const decode = checkedDecoder(method);
  const openDecoding = (send: SendReply<Reply>, context: StreamContext): StreamHandler<Buffer> => {
    const handler = open(send, context);
    return { ...handler, onMessage: (bytes) => handler.onMessage(decode(bytes)) };
  };
  mountStream(server, method.path, method.responseSerialize, openDecoding, hooks);
}
