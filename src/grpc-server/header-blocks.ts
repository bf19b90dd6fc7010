import { ConnectionError, errorCode, frameFlag, maxStreamId, protocolError, readUint32 } from './frames.js';

/** Handles one header block, which lies in `block` from `start` to `end`. */
export type OnHeaderBlock = (
  streamId: number,
  endsStream: boolean,
  block: Buffer,
  start: number,
  end: number,
) => void;

interface OpenBlock {
  readonly streamId: number;
  readonly endsStream: boolean;
  readonly parts: Buffer[];
  bytes: number;
}

const priorityBytes = 5;

/** Assembles header blocks of HEADERS and CONTINUATION. A block in a single frame is handled in place. */
export class HeaderBlocks {
  private open: OpenBlock | undefined;

  constructor(
    private readonly limitBytes: number,
    private readonly onBlock: OnHeaderBlock,
  ) {}

  /** Whether only CONTINUATION may follow. */
  get isOpen(): boolean {
    return this.open !== undefined;
  }

  /** @throws ConnectionError */
  receiveHeaders(flags: number, streamId: number, payload: Buffer, start: number, end: number): void {
    let from = start;
    let to = end;
    if ((flags & frameFlag.padded) !== 0) [from, to] = withoutPadding(payload, start, end);
    if ((flags & frameFlag.priority) !== 0) {
      if (to - from < priorityBytes)
        throw new ConnectionError(errorCode.frameSizeError, 'HEADERS too short for its priority fields');
      if ((readUint32(payload, from) & maxStreamId) === streamId)
        throw protocolError('a stream depends on itself');
      from += priorityBytes;
    }
    const endsStream = (flags & frameFlag.endStream) !== 0;
    if ((flags & frameFlag.endHeaders) !== 0) {
      this.onBlock(streamId, endsStream, payload, from, to);
      return;
    }
    // Copied, because the rest of the block can take long.
    const part = Buffer.from(payload.subarray(from, to));
    this.open = { streamId, endsStream, parts: [part], bytes: part.length };
  }

  /** @throws ConnectionError */
  receiveContinuation(flags: number, streamId: number, payload: Buffer, start: number, end: number): void {
    const block = this.open;
    if (block?.streamId !== streamId) throw protocolError('CONTINUATION without HEADERS');
    block.parts.push(Buffer.from(payload.subarray(start, end)));
    block.bytes += end - start;
    // The block cannot be skipped, because it can change the header table.
    if (block.bytes > this.limitBytes)
      throw new ConnectionError(errorCode.enhanceYourCalm, 'a header block is too large');
    if ((flags & frameFlag.endHeaders) === 0) return;
    this.open = undefined;
    const whole = Buffer.concat(block.parts);
    this.onBlock(streamId, block.endsStream, whole, 0, whole.length);
  }
}

/** The payload of a padded frame. */
export function withoutPadding(
  payload: Buffer,
  start: number,
  end: number,
): readonly [start: number, end: number] {
  const padding = payload[start] ?? 0;
  if (start === end || padding >= end - start) throw protocolError('the padding exceeds the frame');
  return [start + 1, end - padding];
}
