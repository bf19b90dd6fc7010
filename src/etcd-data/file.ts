import fs from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Files, OpenFile } from '../runtime/files.js';
import type { ReadableFile } from './bolt-reader.js';

export const nodeFiles: Files = fs;

export async function readable(handle: OpenFile): Promise<ReadableFile> {
  const read = async (offset: number, length: number): Promise<Buffer> => {
    const buffer = Buffer.allocUnsafe(length);
    const { bytesRead } = await handle.read(buffer, 0, length, offset);
    return buffer.subarray(0, bytesRead);
  };
  return { bytes: (await handle.stat()).size, read };
}

export async function withFile<Value>(
  path: string,
  use: (file: ReadableFile) => Promise<Value>,
  files = nodeFiles,
): Promise<Value> {
  const handle = await files.open(path);
  try {
    return await use(await readable(handle));
  } finally {
    await handle.close();
  }
}

export const partialSuffix = '.part';

/** Creates a durable file that only its owner can read. It gets its name when `verify` has accepted it, and a failure leaves nothing. */
export async function writeVerified<Value>(
  path: string,
  write: (handle: OpenFile) => Promise<void>,
  verify: (file: ReadableFile) => Promise<Value>,
  files = nodeFiles,
): Promise<Value> {
  const partial = path + partialSuffix;
  await files.rm(partial, { force: true });
  const handle = await files.open(partial, 'wx+', 0o600);
  try {
    await write(handle);
    await handle.sync();
    const result = await withFile(partial, verify, files);
    await files.rename(partial, path);
    const directory = await files.open(dirname(path));
    await directory.sync().finally(() => directory.close());
    return result;
  } finally {
    await handle.close();
    await files.rm(partial, { force: true });
  }
}
