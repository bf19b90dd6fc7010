const blockBytes = 16_384;

interface Block {
  readonly bytes: Buffer;
  start: number;
  end: number;
}

/** The DATA that has arrived for a paused call. It is copied into blocks, so that small frames hold no chunks and cost no objects. */
export class HeldData {
  private readonly blocks: Block[] = [];

  get heldBytes(): number {
    return this.blocks.length * blockBytes;
  }

  add(chunk: Buffer, start: number, end: number): void {
    for (let offset = start; offset < end;) {
      let last = this.blocks.at(-1);
      if (last === undefined || last.end === blockBytes) {
        last = { bytes: Buffer.allocUnsafeSlow(blockBytes), start: 0, end: 0 };
        this.blocks.push(last);
      }
      const copied = chunk.copy(last.bytes, last.end, offset, end);
      last.end += copied;
      offset += copied;
    }
  }

  /**
   * Passes the oldest block on. Its bytes stay valid.
   * @param read returns the offset behind what it has used
   */
  readBlock(read: (chunk: Buffer, start: number, end: number) => number): void {
    const [first] = this.blocks;
    if (first === undefined) return;
    first.start = read(first.bytes, first.start, first.end);
    if (first.start === first.end) this.blocks.shift();
  }
}
