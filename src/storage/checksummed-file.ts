import { crc32 } from '../runtime/crc32.js';
import { asBuffer, correctFlippedBit } from './bytes.js';
import { NoSpaceError, type Disk } from './disk.js';
import { StorageDamage } from './errors.js';
import {
  createEmptyFile,
  openIfExists,
  removeIfExists,
  renameFile,
  syncDirectory,
  syncFile,
  temporarySuffix,
  wrapErrorsExceptNoSpace,
} from './file-operations.js';

const checksumLine = (document: Uint8Array): string =>
  `crc32 ${crc32(document).toString(16).padStart(8, '0')}\n`;

const checksumBytes = checksumLine(new Uint8Array(0)).length;

function encode(name: string, value: unknown): Uint8Array {
  const text: unknown = JSON.stringify(value, null, 2);
  if (typeof text !== 'string')
    throw new TypeError(`${name} cannot hold ${String(value)}: JSON has no such value`);
  const document = Buffer.from(`${text}\n`);
  return Buffer.concat([document, Buffer.from(checksumLine(document))]);
}

/**
 * Atomically replaces a small JSON file. Callers must not write the same name concurrently.
 * @throws NoSpaceError, and the old content remains; StorageFailure, and either content may remain
 */
export async function writeChecksummedFile(disk: Disk, name: string, value: unknown): Promise<void> {
  const bytes = encode(name, value);
  const temporary = `${name}${temporarySuffix}`;
  try {
    await wrapErrorsExceptNoSpace(`the write of ${temporary}`, () => writeAll(disk, temporary, bytes));
  } catch (error) {
    if (error instanceof NoSpaceError) await removeIfExists(disk, temporary);
    throw error;
  }
  await renameFile(disk, temporary, name);
  await syncDirectory(disk);
}

async function writeAll(disk: Disk, name: string, bytes: Uint8Array): Promise<void> {
  const file = await createEmptyFile(disk, name);
  try {
    await file.write(0, bytes);
    await syncFile(file, name);
  } finally {
    await file.close();
  }
}

/**
 * Reads a file written by `writeChecksummedFile`, and corrects a flipped bit. Returns `undefined` if the file does not exist.
 * @throws StorageDamage if more has changed
 */
export async function readChecksummedFile(disk: Disk, name: string): Promise<unknown> {
  const file = await openIfExists(disk, name);
  if (file === undefined) return undefined;
  try {
    return decode(name, await file.read(0, await file.size()));
  } finally {
    await file.close();
  }
}

function decode(name: string, bytes: Uint8Array): unknown {
  if (bytes.length < checksumBytes) {
    throw new StorageDamage(name, `${bytes.length} bytes are too few for a ${checksumBytes}-byte checksum`);
  }
  const document = bytes.subarray(0, bytes.length - checksumBytes);
  // Compares bytes, because decoding as UTF-8 can map different bytes to the same text.
  const isValid = () =>
    Buffer.compare(bytes.subarray(document.length), Buffer.from(checksumLine(document))) === 0;
  if (!correctFlippedBit(asBuffer(bytes), isValid)) {
    throw new StorageDamage(
      name,
      `the last line is not ${JSON.stringify(checksumLine(document))}, the checksum of the preceding bytes`,
    );
  }
  try {
    return JSON.parse(Buffer.from(document).toString());
  } catch (error) {
    throw new StorageDamage(name, `the checksum is valid but the content is not JSON (${String(error)})`);
  }
}
