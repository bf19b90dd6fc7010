import type { MessageInParts } from './call.js';

/** For a receiver that cannot take a message in parts. */
export async function wholeMessage(message: Uint8Array | MessageInParts): Promise<Buffer> {
  if (message instanceof Uint8Array) return Buffer.from(message);
  const parts: Uint8Array[] = [];
  for (const part of message.parts) {
    parts.push(part);
    if (part.length === 0) await message.arrival;
  }
  return Buffer.concat(parts);
}
