import { fromJsonString, ScalarType, toBinary, type DescMessage, type Message } from '@bufbuild/protobuf';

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
/** Strings, numbers, and the punctuation that precedes a value. */
const tokens = /"[^"\\]*(?:\\[^][^"\\]*)*"?|-?\d[\d.eE+-]*|[{[,]/g;

/** A parsed value takes up to a hundred times the memory of its text. */
const valuesLimit = 500_000;
/** The conversion of millions of digits takes seconds. */
const numberLimitLength = 4096;

/** Quotes the integers that `JSON.parse` would round, since protobuf accepts strings too. @throws RangeError for too many values */
function prepared(json: string): string {
  let valueCount = 0;
  let result = '';
  let copiedLength = 0;
  for (const { 0: token, index } of json.matchAll(tokens)) {
    if ('{[,'.includes(token)) valueCount += 1;
    if (valueCount > valuesLimit)
      throw new RangeError(`the request has more than ${valuesLimit} JSON values`);
    if (!/^-?[1-9]\d{15}\d*$/.test(token)) continue;
    result += `${json.slice(copiedLength, index)}"${token}"`;
    copiedLength = index + token.length;
  }
  return result + json.slice(copiedLength);
}

/** Only the type of its field distinguishes a number from base64. @throws RangeError */
function checkNumbers(type: DescMessage, object: unknown): void {
  if (typeof object !== 'object' || object === null) return;
  for (const name of Object.keys(object)) {
    const field = type.fields.find((each) => each.name === name || each.jsonName === name);
    if (field === undefined || field.scalar === ScalarType.BYTES || field.scalar === ScalarType.STRING)
      continue;
    const content: unknown = Reflect.get(object, name);
    for (const value of [content].flat()) {
      if (field.message !== undefined) checkNumbers(field.message, value);
      else if (typeof value === 'string' && value.length > numberLimitLength)
        throw new RangeError(`${name} is too long for a number`);
    }
  }
}

function parse(type: DescMessage, json: string): Message {
  try {
    if (json.length > numberLimitLength) checkNumbers(type, JSON.parse(json));
    return fromJsonString(type, json, { ignoreUnknownFields: true });
  } catch (error) {
    // The parsers quote the text around a mistake.
    throw 'password' in type.field
      ? new SyntaxError(`cannot decode message ${type.typeName} from JSON`)
      : error;
  }
}

/** Converts a request from JSON to protobuf. @throws Error with the message of the parser */
export function requestFromJson(type: DescMessage, json: Uint8Array): Buffer {
  const message = parse(type, prepared(utf8.decode(json)));
  const { buffer, byteOffset, length } = toBinary(type, message);
  return Buffer.from(buffer, byteOffset, length);
}
