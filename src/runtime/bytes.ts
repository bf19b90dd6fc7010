import { Buffer } from 'node:buffer';

export const sameBytes = (left: Uint8Array, right: Uint8Array): boolean =>
  left === right || Buffer.compare(left, right) === 0;

/** Returns the same memory as a Buffer. */
export const bufferOf = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

export const dataViewOf = (bytes: Uint8Array): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

/** Bytes as a string with one code unit for each byte. */
export const toBinaryString = (bytes: Uint8Array): string => bufferOf(bytes).toString('latin1');

export const fromBinaryString = (text: string): Buffer => Buffer.from(text, 'latin1');

const twoByteCharacter = /[\u0100-\uffff]/;

/**
 * In V8, a slice of a string keeps the whole string in memory, and this copy does not. It passes through bytes, because any function from
 * string to string may return its argument. Unlike UTF-8, both encodings preserve a lone surrogate.
 */
export function copyOf(text: string): string {
  const encoding = twoByteCharacter.test(text) ? 'utf16le' : 'latin1';
  return Buffer.from(text, encoding).toString(encoding);
}

/** The beginning of any string, which can be stored without keeping the rest in memory. */
export const beginningOf = (text: string, length: number): string =>
  text.length <= length ? text : copyOf(text.slice(0, length));

export const readBinaryString = (source: Buffer, start: number, end: number): string =>
  source.toString('latin1', start, end);

/** The target must have room. Returns the offset after the text. For few bytes, a loop is faster than a native call. */
export function writeBinaryString(target: Buffer, text: string, offset: number): number {
  if (text.length > 32) target.write(text, offset, 'latin1');
  else for (let index = 0; index < text.length; index += 1) target[offset + index] = text.charCodeAt(index);
  return offset + text.length;
}

/** A tag and a short number. */
const scalarBytes = 4;

/** Estimates the encoded size of a message. */
export function estimatedBytes(value: unknown): number {
  if (value instanceof Uint8Array || typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null) return scalarBytes;
  return Object.values(value).reduce((sum: number, field) => sum + estimatedBytes(field), 0);
}
