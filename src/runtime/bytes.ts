export const sameBytes = (left: Uint8Array, right: Uint8Array): boolean =>
  left === right || Buffer.compare(left, right) === 0;

/** Returns the same memory as a Buffer. */
export const bufferOf = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

/** Bytes as a string with one code unit for each byte. */
export const toBinaryString = (bytes: Uint8Array): string => bufferOf(bytes).toString('latin1');

export const fromBinaryString = (text: string): Buffer => Buffer.from(text, 'latin1');

/** Returns the offset after the text. For few bytes, a loop is faster than a native call. */
export function writeBinaryString(target: Buffer, text: string, offset: number): number {
  if (text.length > 32) target.write(text, offset, 'latin1');
  else for (let index = 0; index < text.length; index += 1) target[offset + index] = text.charCodeAt(index);
  return offset + text.length;
}
