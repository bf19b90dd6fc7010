import { open, rename, rm, type FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { ReadableFile } from './bolt-reader.js';

export async function readable(handle: FileHandle): Promise<ReadableFile> {
  const read = async (offset: number, length: number): Promise<Buffer> => {
    const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(length), 0, length, offset);
    return buffer.subarray(0, bytesRead);
  };
  return { bytes: (await handle.stat()).size, read };
}

export async function withFile<Value>(
  path: string,
  use: (file: ReadableFile) => Promise<Value>,
): Promise<Value> {
  const handle = await open(path);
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
  write: (handle: FileHandle) => Promise<void>,
  verify: (file: ReadableFile) => Promise<Value>,
): Promise<Value> {
  const partial = path + partialSuffix;
  await rm(partial, { force: true });
  const handle = await open(partial, 'wx+', 0o600);
  try {
    await write(handle);
    await handle.sync();
    const result = await withFile(partial, verify);
    await rename(partial, path);
    const directory = await open(dirname(path));
    await directory.sync().finally(() => directory.close());
    return result;
  } finally {
    await handle.close();
    await rm(partial, { force: true });
  }
}
