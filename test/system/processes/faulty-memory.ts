import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** A replica with faulty memory stores this key under another name. A value would not do, because it is hashed from the bytes of its batch. */
export const fragileKey = 'intact key';

const fault = `const { toString } = Buffer.prototype;
  Buffer.prototype.toString = function (encoding, start, end) {
    const text = toString.call(this, encoding, start, end);
    return encoding === 'latin1' && end !== undefined ? text.replace('intact', 'intacu') : text;
  };`;

/** Returns the environment of a replica with faulty memory. */
export function faultyMemory(directory: string): { NODE_OPTIONS: string } {
  const file = join(directory, 'fault.cjs');
  writeFileSync(file, fault);
  return { NODE_OPTIONS: `--require ${file}` };
}
