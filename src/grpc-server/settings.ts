import { ConnectionError, errorCode, maxWindowBytes, readUint32, setting, writeUint32 } from './frames.js';
import { maxTableBytes } from './hpack.js';

const entryBytes = 6;

export function encodeSettings(settings: readonly (readonly [id: number, value: number])[]): Buffer {
  const payload = Buffer.alloc(settings.length * entryBytes);
  for (const [index, [id, value]] of settings.entries()) {
    payload.writeUInt16BE(id, index * entryBytes);
    writeUint32(payload, index * entryBytes + 2, value);
  }
  return payload;
}

/** The settings of a client that need a reaction. The others are advice, or limit what this server never sends. */
export interface ClientSettings {
  /** The initial window of streams, if the client sets one. */
  readonly window: number | undefined;
  /** The client has set its header table below the default size, even if a later entry raises it again. */
  readonly shrinksHeaderTable: boolean;
}

/** Checks the SETTINGS of a client. @throws ConnectionError */
export function readSettings(payload: Buffer): ClientSettings {
  if (payload.length % entryBytes !== 0)
    throw new ConnectionError(errorCode.frameSizeError, 'SETTINGS with an invalid length');
  let initialWindow: number | undefined;
  let shrinksHeaderTable = false;
  for (let offset = 0; offset < payload.length; offset += entryBytes) {
    const value = readUint32(payload, offset + 2);
    const id = payload.readUInt16BE(offset);
    if (id === setting.initialWindowSize) {
      if (value > maxWindowBytes)
        throw new ConnectionError(errorCode.flowControlError, 'SETTINGS with an invalid window');
      initialWindow = value;
    }
    if (id === setting.headerTableSize && value < maxTableBytes) shrinksHeaderTable = true;
    const isInvalid =
      (id === setting.enablePush && value > 1) ||
      (id === setting.maxFrameSize && (value < 16_384 || value > 16_777_215));
    if (isInvalid)
      throw new ConnectionError(errorCode.protocolError, `SETTINGS with an invalid value for setting ${id}`);
  }
  return { window: initialWindow, shrinksHeaderTable };
}
