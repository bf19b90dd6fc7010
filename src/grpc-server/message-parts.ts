/**
 * Some whole fields of a long message of a stream. Unlike `MessageInParts`, its sender can wait between the parts, for example for
 * another server. It must send nothing else until the last one.
 */
export interface MessagePart {
  /** At least one. */
  readonly bytes: Uint8Array;
  /** The position of these bytes in the message. */
  readonly offset: number;
  readonly messageBytes: number;
}

export const isLastPart = ({ bytes, offset, messageBytes }: MessagePart): boolean =>
  offset + bytes.length === messageBytes;

/** Joins parts for a receiver that needs whole messages. */
export class PartJoiner {
  readonly #parts: Uint8Array[] = [];

  /** Returns a message when it is complete. */
  add(sent: Uint8Array | MessagePart | undefined): Uint8Array | undefined {
    if (sent === undefined || sent instanceof Uint8Array) return sent;
    this.#parts.push(sent.bytes);
    return isLastPart(sent) ? Buffer.concat(this.#parts.splice(0)) : undefined;
  }
}
