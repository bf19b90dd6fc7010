import { BinaryReader } from '@bufbuild/protobuf/wire';
import type { MethodDefinition } from '@grpc/grpc-js';
import { errorMessage } from '../runtime/errors.js';
import { CallError } from './call-error.js';

const strictUtf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

const decodeStrictly = (text: Uint8Array): string => strictUtf8.decode(text);

/** Counts the messages that are decoded. Each decoder of ts-proto raises a depth in its reader when it begins. */
class CountingReader extends BinaryReader {
  #depth = 0;
  #messageCount = 0;

  constructor(
    bytes: Buffer,
    private readonly messagesLimit: number,
  ) {
    super(bytes, decodeStrictly);
  }

  get __tsProtoDecodeDepth(): number {
    return this.#depth;
  }

  set __tsProtoDecodeDepth(depth: number) {
    if (depth > this.#depth) this.#messageCount += 1;
    if (this.#messageCount > this.messagesLimit)
      throw new RangeError(`it has more than ${this.messagesLimit} messages`);
    this.#depth = depth;
  }
}

/**
 * Returns a strict decoder for the requests of a method: text must be valid UTF-8, and the message must end with the bytes.
 * The decoder throws an `Error` if they are invalid.
 */
export const requestDecoder =
  <Request>(
    method: Pick<MethodDefinition<Request, unknown>, 'requestDeserialize'>,
    messagesLimit = Infinity,
  ): ((bytes: Buffer) => Request) =>
  (bytes) => {
    // Decoders of ts-proto also accept a reader, which accepts a text decoder.
    const reader = new CountingReader(bytes, messagesLimit);
    const message = method.requestDeserialize(reader as unknown as Buffer);
    if (reader.pos < reader.len) throw new Error('trailing bytes after the message');
    return message;
  };

/** A request does not decode. */
export class MalformedRequest extends CallError {
  constructor(readonly problem: string) {
    super({
      code: 'INVALID_ARGUMENT',
      reason: 'BAD_REQUEST',
      message: `cannot decode the request: ${problem}`,
    });
  }
}

/** As `requestDecoder`, but the decoder throws `MalformedRequest`. */
export function checkedDecoder<Request>(
  method: Pick<MethodDefinition<Request, unknown>, 'requestDeserialize'>,
  messagesLimit = Infinity,
): (bytes: Buffer) => Request {
  const decode = requestDecoder(method, messagesLimit);
  return (bytes) => {
    try {
      return decode(bytes);
    } catch (error) {
      throw new MalformedRequest(errorMessage(error));
    }
  };
}

/** Returns the result of `parse`. @throws CallError INVALID_ARGUMENT if `parse` throws */
export function parseField<Value>(parse: () => Value): Value {
  try {
    return parse();
  } catch (error) {
    const message = errorMessage(error);
    throw new CallError({ code: 'INVALID_ARGUMENT', reason: 'BAD_REQUEST', message });
  }
}
