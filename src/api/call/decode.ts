import { checkedDecoder } from '../../rpc/decoding.js';
import type { Handler, Method } from './method.js';

/** A message of 2 bytes takes up to 450 bytes of heap, so the length of a request does not bound its memory. */
const messagesLimit = 250_000;

/** The stage that decodes the requests of a call. It fails with `MalformedRequest`. */
export function decode({ codec }: Method, next: Handler<unknown>): Handler<Buffer> {
  const { readKnown } = codec;
  const readAny = checkedDecoder(codec, messagesLimit);
  const read = (bytes: Buffer): unknown => readKnown?.(bytes) ?? readAny(bytes);
  switch (next.kind) {
    case 'unary':
      return { kind: next.kind, handle: (bytes, call) => next.handle(read(bytes), call) };
    case 'response-stream':
      return { kind: next.kind, handle: (bytes, call) => next.handle(read(bytes), call) };
    case 'duplex':
      return {
        kind: next.kind,
        open(send, call) {
          const receiver = next.open(send, call);
          return { ...receiver, onMessage: (bytes) => receiver.onMessage(read(bytes)) };
        },
      };
  }
}
