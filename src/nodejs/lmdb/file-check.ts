import { randomBytes } from 'node:crypto';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isDiskFull } from '../../runtime/errors.js';
import { TableDamage } from '../../runtime/table.js';
import { whenDescriptorsAllow } from '../descriptors.js';
import { diskSpace } from '../disk-space.js';

/** An empty file with this suffix marks a table as damaged. */
export const damagedSuffix = '.damaged';

/** Offsets in each of the two meta pages on 64-bit platforms. */
const offsets = { flags: 18, magic: 24, version: 28, pageBytes: 48 };
const [metaFlag, magic, dataVersion] = [8, 0xbeefc0de, 2];
const pageSizes = [4096, 8192, 16_384, 32_768, 65_536];

const isMetaPage = (page: Buffer, pageBytes: number): boolean =>
  page.readUInt16LE(offsets.flags) === metaFlag &&
  page.readUInt32LE(offsets.magic) === magic &&
  page.readUInt16LE(offsets.version) === dataVersion &&
  page.readUInt32LE(offsets.pageBytes) === pageBytes;

/** Rejects files that would crash the library when it opens them. @throws TableDamage */
export async function checkFile(path: string, readOnly: boolean): Promise<void> {
  if (existsSync(path + damagedSuffix)) throw new TableDamage('an earlier run found damage in it');
  const file = await open(path, readOnly ? 'r' : 'r+');
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(2 * Math.max(...pageSizes)));
    const isValid = pageSizes.some(
      (bytes) =>
        bytesRead >= 2 * bytes && isMetaPage(buffer, bytes) && isMetaPage(buffer.subarray(bytes), bytes),
    );
    if (!isValid && process.arch.endsWith('64')) throw new TableDamage('its header is invalid');
    // A killed process can leave a commit that is visible but not durable.
    if (!readOnly) await file.datasync();
  } finally {
    await file.close();
  }
}

export async function syncTableFile(path: string): Promise<void> {
  const file = await whenDescriptorsAllow(() => open(path, 'r+'));
  try {
    await file.datasync();
  } finally {
    await file.close();
  }
}

const leastFreeBytes = 1024 * 1024;

export async function isNearlyFull(path: string): Promise<boolean> {
  const { freeBytes } = await diskSpace(dirname(path));
  return freeBytes < leastFreeBytes;
}

/** The free space of a file system does not show a quota, so this tries a write. A start removes the file if it is left. */
export function isOverQuota(path: string): boolean {
  const probe = join(dirname(path), '.probe');
  try {
    // Zeros would take no space on a file system that compresses.
    writeFileSync(probe, randomBytes(leastFreeBytes), { flag: 'wx', mode: 0o600 });
    return false;
  } catch (error) {
    return isDiskFull(error);
  } finally {
    rmSync(probe, { force: true });
  }
}

export const lockSuffix = '-lock';
/** Enough for the library's default of 126 readers. */
const lockFileBytes = 12 * 1024;

/** LMDB would map a sparse lock file, and the first access to it on a full disk would raise SIGBUS. */
export async function allocateLockFile(path: string): Promise<void> {
  const file = await open(path + lockSuffix, 'a', 0o600);
  try {
    const { size } = await file.stat();
    await file.appendFile(Buffer.alloc(Math.max(0, lockFileBytes - size)));
  } finally {
    await file.close();
  }
}
