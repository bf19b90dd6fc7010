import { FieldReader } from '../../runtime/protobuf.js';
import { decodeText, type HashedText } from '../hashed-text.js';

/** Reads messages with text fields, which are decoded and hashed in one pass. */
export class TextReader extends FieldReader {
  readonly #source: Buffer;

  /** @param decode used for text that is not ASCII */
  constructor(
    source: Uint8Array,
    private readonly decode: (bytes: Uint8Array) => string,
  ) {
    super(source);
    this.#source = Buffer.from(source.buffer, source.byteOffset, source.length);
  }

  /** Reads a text field. Returns undefined if none comes next, or if it is not within `limit`. */
  text(tag: number, limit = this.#source.length): HashedText | undefined {
    const end = this.enter(tag);
    if (end === undefined || end > limit) return undefined;
    const start = this.position;
    this.skipTo(end);
    return decodeText(this.#source, start, end, this.decode);
  }
}
