/** Frames of HTTP/2 (RFC 9113, section 4): a header of 9 bytes, then the payload. */
export const frameHeaderBytes = 9;

/** The largest payload that both sides must accept. Neither side of a connection of this module uses a larger one. */
export const maxPayloadBytes = 16_384;

export const frameType = {
  data: 0,
  headers: 1,
  priority: 2,
  rstStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goaway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const frameFlag = { ack: 1, endStream: 1, endHeaders: 4, padded: 8, priority: 32 } as const;

export const setting = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;

export const errorCode = {
  noError: 0,
  protocolError: 1,
  internalError: 2,
  flowControlError: 3,
  streamClosed: 5,
  frameSizeError: 6,
  refusedStream: 7,
  cancel: 8,
  compressionError: 9,
  enhanceYourCalm: 11,
  http11Required: 13,
} as const;

export type ErrorCode = (typeof errorCode)[keyof typeof errorCode];

/** Ends the connection with a GOAWAY of this code. Thrown while a frame is handled. */
export class ConnectionError extends Error {
  constructor(
    readonly code: ErrorCode,
    message: string,
  ) {
    super(message);
    this.name = 'ConnectionError';
  }
}

export const protocolError = (message: string): ConnectionError =>
  new ConnectionError(errorCode.protocolError, message);

/** The initial flow control window of connections and streams, before any SETTINGS. */
export const defaultWindowBytes = 65_535;
export const maxWindowBytes = 2 ** 31 - 1;
export const maxStreamId = 2 ** 31 - 1;

/** Writes the header of a frame, and returns the offset of its payload. */
export function writeFrameHeader(
  buffer: Buffer,
  offset: number,
  payloadBytes: number,
  type: number,
  flags: number,
  streamId: number,
): number {
  buffer[offset] = payloadBytes >>> 16;
  buffer[offset + 1] = payloadBytes >>> 8;
  buffer[offset + 2] = payloadBytes;
  buffer[offset + 3] = type;
  buffer[offset + 4] = flags;
  writeUint32(buffer, offset + 5, streamId);
  return offset + frameHeaderBytes;
}

// Indexed access costs less than the methods of Buffer, which check their arguments.
export function writeUint32(buffer: Buffer, offset: number, value: number): void {
  buffer[offset] = value >>> 24;
  buffer[offset + 1] = value >>> 16;
  buffer[offset + 2] = value >>> 8;
  buffer[offset + 3] = value;
}

export const readUint24 = (buffer: Buffer, offset: number): number =>
  ((buffer[offset] ?? 0) << 16) | ((buffer[offset + 1] ?? 0) << 8) | (buffer[offset + 2] ?? 0);

export const readUint32 = (buffer: Buffer, offset: number): number =>
  (((buffer[offset] ?? 0) << 24) | readUint24(buffer, offset + 1)) >>> 0;
