import { Metadata, status, type ServerInterceptor } from '@grpc/grpc-js';
import type { MetadataEntry, MethodHandler, ServerCall, StreamReceiver } from '../../grpc-server/call.js';
import { PartJoiner } from '../../grpc-server/message-parts.js';
import { ReceivedMetadata, toFields } from '../../grpc-server/metadata.js';
import { statusCode } from '../../grpc-server/status-code.js';
import { wholeMessage } from '../../grpc-server/whole-message.js';
import { methodAt } from './methods.js';
import { entriesOf, transportOf, type Chain, type Method } from './transport.js';

/** Runs server interceptors of grpc-js around a handler. They see decoded messages, which are encoded again afterwards. */
export function intercepted(
  path: string,
  handler: MethodHandler,
  interceptors: readonly ServerInterceptor[],
): MethodHandler {
  const method = methodAt(path);
  const open = (call: ServerCall): StreamReceiver => {
    const transport = transportOf(call, method);
    const chain = interceptors.reduce<Chain>((next, intercept) => intercept(method, next), transport);
    let inner: ServerCall | undefined;
    let receiver: StreamReceiver | undefined;
    chain.start({
      onReceiveMetadata: (metadata) => {
        inner = callThrough(chain, method, call, metadata);
        receiver = receiverOf(handler, inner);
        chain.startRead();
      },
      onReceiveMessage: (message) => {
        receiver?.onMessage(method.requestSerialize(message));
        chain.startRead();
      },
      onReceiveHalfClose: () => receiver?.onHalfClose(),
      onCancel: () => inner?.onCancel?.(),
    });
    return transport;
  };
  return { ...handler, request: 'stream', open };
}

function receiverOf(handler: MethodHandler, call: ServerCall): StreamReceiver {
  if (handler.request === 'stream') return handler.open(call);
  const refuse = () =>
    call.end({ code: statusCode.invalidArgument, message: 'the method accepts only one request message' });
  let request: Buffer | undefined;
  let count = 0;
  return {
    onMessage: (message) => {
      request = message;
      if (++count > 1) refuse();
    },
    onHalfClose: () => (request === undefined || count > 1 ? refuse() : handler.handle(request, call)),
  };
}

function metadataOf(entries: readonly MetadataEntry[] = []): Metadata {
  const metadata = new Metadata();
  for (const { name, value } of toFields(entries))
    metadata.merge(Metadata.fromHttp2Headers({ [name]: value }));
  return metadata;
}

const statuses: ReadonlyMap<number, status> = new Map(
  Object.values(status).flatMap((code) => (typeof code === 'number' ? [[code, code]] : [])),
);
const statusOf = (code: number): status => statuses.get(code) ?? status.UNKNOWN;

/** The call as its handler sees it. An interceptor can hold one response at a time, so each waits until the one before is sent. */
function callThrough(chain: Chain, method: Method, outer: ServerCall, metadata: Metadata): ServerCall {
  let sent = Promise.resolve();
  const inOrder = (send: (done: () => void) => void): void => {
    sent = sent
      .then(() => new Promise<void>(send))
      .catch(() => chain.sendStatus({ code: status.UNKNOWN, details: 'an interceptor failed' }));
  };
  const joiner = new PartJoiner();
  const call: ServerCall = {
    path: outer.path,
    socket: outer.socket,
    flow: outer.flow,
    uploads: outer.uploads,
    timeLimit: outer.timeLimit,
    metadata: new ReceivedMetadata(toFields(entriesOf(metadata))),
    onCancel: undefined,
    whenTaken: (send, expectedBytes) => outer.whenTaken(send, expectedBytes),
    sendMetadata: (entries) => chain.sendMetadata(metadataOf(entries)),
    send: (message, onSent) => {
      inOrder((done) => chain.sendMessage(method.responseDeserialize(Buffer.from(message)), done));
      if (onSent !== undefined) sent = sent.then(onSent);
      return false;
    },
    sendMessagePart: (part, onSent) => {
      const message = joiner.add(part);
      if (message === undefined) onSent?.();
      else call.send(message, onSent);
    },
    end: ({ code, message: details = '', metadata: trailers }) => {
      call.onCancel = undefined;
      outer.whenTaken(() =>
        inOrder(() => chain.sendStatus({ code: statusOf(code), details, metadata: metadataOf(trailers) })),
      );
    },
    reply: (message, trailers = []) => {
      wholeMessage(message).then(
        (whole) => {
          call.send(whole);
          call.end({ code: statusCode.ok, metadata: trailers });
        },
        () => call.end({ code: statusCode.unknown, message: 'the handler failed' }),
      );
    },
  };
  return call;
}
