import { fromJsonString, toBinary, type DescMessage } from '@bufbuild/protobuf';

const [quote, backslash, openBrace, closeBrace] = Buffer.from('"\\{}');
const whiteSpace = new Set(Buffer.from(' \t\r\n'));

/** Divides a body into its JSON objects. It finds only their ends, and leaves all other checks to the parser. */
export class ObjectSplitter {
  /** One code unit for each byte, because a buffer for each part of a slow client would cost far more memory. */
  #held = '';
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  /** The length of the object that is not complete yet. */
  get heldBytes(): number {
    return this.#held.length;
  }

  /** Yields the objects that the next part of the body completes. @throws SyntaxError */
  *push(part: Buffer): Generator<Buffer> {
    for (let start = 0; start < part.length;) {
      if (this.#depth === 0 && part[start] !== openBrace) {
        if (!whiteSpace.has(part[start] ?? 0)) throw new SyntaxError('a request must be a JSON object');
        start += 1;
        continue;
      }
      const end = this.#scan(part, start);
      this.#held += part.toString('latin1', start, end);
      start = end;
      if (this.#depth > 0) return;
      const object = Buffer.from(this.#held, 'latin1');
      this.#held = '';
      yield object;
    }
  }

  /** Returns the offset after the current object, or else the length of the part. */
  #scan(part: Buffer, start: number): number {
    for (let offset = start; offset < part.length; offset += 1) {
      const byte = part[offset];
      if (this.#isEscaped) this.#isEscaped = false;
      else if (byte === quote) this.#isInString = !this.#isInString;
      else if (this.#isInString) this.#isEscaped = byte === backslash;
      else if (byte === openBrace) this.#depth += 1;
      else if (byte === closeBrace && --this.#depth === 0) return offset + 1;
    }
    return part.length;
  }
}

const utf8 = new TextDecoder('utf-8', { fatal: true });
const stringsAndNumbers = /"[^"\\]*(?:\\[^][^"\\]*)*"?|-?\d[\d.eE+-]*/g;

/** `JSON.parse` would round these integers, and protobuf accepts them as strings too. */
const quoteLongIntegers = (json: string): string =>
  /\d{16}/.test(json)
    ? json.replace(stringsAndNumbers, (token) => (/^-?[1-9]\d{15,}$/.test(token) ? `"${token}"` : token))
    : json;

/** Converts a request from JSON to protobuf. @throws Error with the message of the parser */
export function requestFromJson(type: DescMessage, json: Uint8Array): Buffer {
  const message = fromJsonString(type, quoteLongIntegers(utf8.decode(json)), { ignoreUnknownFields: true });
  const { buffer, byteOffset, length } = toBinary(type, message);
  return Buffer.from(buffer, byteOffset, length);
}
