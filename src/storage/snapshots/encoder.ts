import type { Slot } from '../../replicated-log/ids.js';
import { crc32 } from '../../runtime/crc32.js';
import {
  addChunk,
  chunkLimitBytes,
  emptyTotals,
  encodeChunkHeader,
  encodeFooter,
  encodeHeader,
  snapshotNumber,
  type ChunkHeader,
} from './format.js';

/** Encodes a snapshot file from its first byte to its last: the header, then the chunks, then the footer. */
export class SnapshotEncoder {
  #bytes = 0;
  #totals = emptyTotals;

  /** Bytes encoded so far. */
  get bytes(): number {
    return this.#bytes;
  }

  header(through: Slot | undefined): Uint8Array {
    return this.#count(encodeHeader(snapshotNumber(through)));
  }

  /** @throws RangeError unless the chunk has 1 byte to 256 KiB */
  chunk(content: Uint8Array): Uint8Array {
    if (content.length < 1 || content.length > chunkLimitBytes) {
      throw new RangeError(`a chunk must have 1 to ${chunkLimitBytes} bytes, not ${content.length}`);
    }
    const header: ChunkHeader = {
      length: content.length,
      number: this.#totals.chunks,
      contentCrc: crc32(content),
    };
    this.#totals = addChunk(this.#totals, header);
    return this.#count(Buffer.concat([encodeChunkHeader(header), content]));
  }

  footer(): Uint8Array {
    return this.#count(encodeFooter(this.#totals));
  }

  #count(bytes: Uint8Array): Uint8Array {
    this.#bytes += bytes.length;
    return bytes;
  }
}
