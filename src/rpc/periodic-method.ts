/**
 * A unary method that replicas call at a fixed interval, also while the cluster is idle. Its messages then repeat, and converting them
 * would be most of an idle replica's work. Each end therefore keeps the last message of a connection in both forms.
 *
 * Only the conversion is skipped: the handler receives every message. Neither side may change a message that it has sent or received.
 */
import type { Client, MethodDefinition } from '@grpc/grpc-js';
import type { Envelope } from '../replicated-log/header.js';
import type { ReplicaId } from '../replicated-log/ids.js';
import type { PeerRegistry } from '../replicated-log/peer-registry.js';
import { sameBytes } from '../runtime/bytes.js';
import { errorMessage } from '../runtime/errors.js';
import { byteCall } from './byte-stream.js';
import type { Call } from './call.js';
import { checkedDecoder } from './decoding.js';
import { mountUnary, type CallContext } from './handlers.js';
import {
  countMalformed,
  decodeRequest,
  recordingRefusals,
  translateRefusal,
  type Codec,
} from './peer-method.js';
import type { Server } from './server.js';

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

/** Compares plain objects, arrays and bytes by their content. */
function isSame(one: unknown, other: unknown): boolean {
  if (!isObject(one) || !isObject(other)) return one === other;
  if (one instanceof Uint8Array) return other instanceof Uint8Array && sameBytes(one, other);
  const names = Object.keys(one);
  const otherNames = Object.keys(other);
  const values: unknown[] = Object.values(one);
  const otherValues: unknown[] = Object.values(other);
  for (let index = 0; index < names.length; index += 1) {
    if (names[index] !== otherNames[index]) return false;
    if (values[index] !== otherValues[index] && !isSame(values[index], otherValues[index])) return false;
  }
  return names.length === otherNames.length;
}

/** Returns the previous result again if the input has the same content as before. */
export function reusingLast<Input, Output>(convert: (input: Input) => Output): (input: Input) => Output {
  let last: { readonly input: Input; readonly output: Output } | undefined;
  return (input) => {
    if (last === undefined || !isSame(last.input, input)) last = { input, output: convert(input) };
    return last.output;
  };
}

/** Refuses and counts invalid messages, which never reach `handle`. */
export function servePeriodicMethod<Body, Message>(
  server: Server,
  registry: PeerRegistry,
  method: MethodDefinition<Message, Message>,
  codec: Codec<Body, Message>,
  handle: (request: Envelope<Body>) => Promise<Envelope<Body>>,
): void {
  const parse = checkedDecoder(method);
  const newConverter = () => ({
    decode: reusingLast((bytes: Buffer) => decodeRequest(registry, codec, parse(bytes))),
    encode: reusingLast((response: Envelope<Body>) => method.responseSerialize(codec.write(response))),
  });
  const converters = new WeakMap<object, ReturnType<typeof newConverter>>();
  const respond = async (bytes: Buffer, { call }: CallContext): Promise<Buffer> => {
    const converter = converters.get(call.socket) ?? newConverter();
    try {
      const response = await handle(converter.decode(bytes));
      // Only now, so that no message of a stranger stays in memory.
      converters.set(call.socket, converter);
      return converter.encode(response);
    } catch (error) {
      throw translateRefusal(error);
    }
  };
  mountUnary(
    server,
    method.path,
    (bytes: Buffer) => bytes,
    (bytes, context, send, fail) => void respond(bytes, context).then(send, fail),
    countMalformed(registry),
  );
}

/** Returns a function that calls the method of a peer. Stores refusals for the status output. */
export function periodicCall<Body, Message>(
  registry: PeerRegistry,
  peer: ReplicaId,
  channel: Client,
  method: MethodDefinition<Message, Message>,
  codec: Codec<Body, Message>,
): Call<Envelope<Body>, Envelope<Body>> {
  const call = recordingRefusals(registry, peer, byteCall(channel, method.path));
  const encode = reusingLast((request: Envelope<Body>) => method.requestSerialize(codec.write(request)));
  const decode = reusingLast((bytes: Buffer) => codec.read(method.responseDeserialize(bytes)));
  return async (request, options) => {
    const response = await call(encode(request), options);
    try {
      return decode(response);
    } catch (error) {
      throw registry.refuse('garbled', errorMessage(error), peer);
    }
  };
}
