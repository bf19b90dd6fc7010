import { ConnectionError, errorCode, maxWindowBytes, readUint32, setting, writeUint32 } from './frames.js';

const entryBytes = 6;

export function encodeSettings(settings: readonly (readonly [id: number, value: number])[]): Buffer {
  const payload = Buffer.alloc(settings.length * entryBytes);
  for (const [index, [id, value]] of settings.entries()) {
    payload.writeUInt16BE(id, index * entryBytes);
    writeUint32(payload, index * entryBytes + 2, value);
  }
  return payload;
}

/** Checks the SETTINGS of a client. Returns its initial window if it sets one: all others concern what this server never sends. */
export function readInitialWindow(payload: Buffer): number | undefined {
  if (payload.length % entryBytes !== 0)
    throw new ConnectionError(errorCode.frameSizeError, 'SETTINGS with an invalid length');
  let initialWindow: number | undefined;
  for (let offset = 0; offset < payload.length; offset += entryBytes) {
    const value = readUint32(payload, offset + 2);
    const id = payload.readUInt16BE(offset);
    if (id === setting.initialWindowSize) {
      if (value > maxWindowBytes)
        throw new ConnectionError(errorCode.flowControlError, 'SETTINGS with an invalid window');
      initialWindow = value;
    }
    const isInvalid =
      (id === setting.enablePush && value > 1) ||
      (id === setting.maxFrameSize && (value < 16_384 || value > 16_777_215));
    if (isInvalid)
      throw new ConnectionError(errorCode.protocolError, `SETTINGS with an invalid value for setting ${id}`);
  }
  return initialWindow;
}
