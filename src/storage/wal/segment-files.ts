import { WritePace, type LogSyncs } from '../../runtime/write-pace.js';
import { isZero } from '../bytes.js';
import { NoSpaceError, type Disk, type DiskFile } from '../disk.js';
import { fileSize, syncDirectory, syncFile, withFile } from '../file-operations.js';
import type { LogSettings } from './options.js';
import { writeSegmentHeader, type SegmentHeader } from './segment-header.js';
import { isLogTemporary, isReserve, reserveName, segmentName, temporaryName } from './segment-names.js';

const writeBytes = 1024 * 1024;
/**
 * Linux caches a file in units (folios) of up to the size of the writes that created it. ext4 visits all blocks of a unit for each
 * frame that is synced there, so zeros that are written in short pieces make small frames cheaper.
 */
const shortWriteBytes = 32 * 1024;

/** The log was closed while a file was being created. The next recovery removes the partial file. */
export class FileCreationCancelled extends Error {}

/** Content of a new file: `head`, then zeros up to a size of `bytes`. */
export interface PaddedContent {
  readonly head?: Uint8Array | undefined;
  readonly bytes: number;
  /** Whether there is still time to write the zeros in short pieces. Default: no. */
  readonly hasTime?: (() => boolean) | undefined;
  /** With these, the zeros are also synced in steps while there is time. */
  readonly syncs?: LogSyncs | undefined;
  /** Whether the zeros are a hole, which takes no space until it is written. Default: no. */
  readonly isSparse?: boolean;
}

async function fill(
  file: DiskFile,
  sync: () => Promise<void>,
  { head, bytes, hasTime, syncs, isSparse = false }: PaddedContent,
  isCancelled: () => boolean,
): Promise<void> {
  await file.truncate(0);
  if (head !== undefined) await file.write(0, head);
  if (isSparse) return file.truncate(bytes);
  const zeros = Buffer.alloc(Math.min(writeBytes, bytes));
  const pace = new WritePace(syncs, hasTime);
  for (let offset = head?.length ?? 0; offset < bytes;) {
    if (isCancelled()) throw new FileCreationCancelled();
    const length = Math.min(bytes - offset, hasTime?.() === true ? shortWriteBytes : writeBytes);
    await file.write(offset, zeros.subarray(0, length));
    offset += length;
    if (offset < bytes) await pace.wrote(length, sync);
  }
  if (isCancelled()) throw new FileCreationCancelled();
}

/**
 * Creates and syncs a file under the temporary name of `name`. Overwrites nothing, so it needs no more than its size.
 * @throws NoSpaceError, after removing the partial file
 */
export async function createPaddedFile(
  disk: Disk,
  name: string,
  content: PaddedContent,
  isCancelled: () => boolean = () => false,
): Promise<void> {
  const temporary = temporaryName(name);
  try {
    await withFile(
      disk,
      temporary,
      async (file) => {
        const sync = (): Promise<void> => syncFile(file, temporary);
        await fill(file, sync, content, isCancelled);
        await sync();
      },
      { create: true },
    );
  } catch (error) {
    if (error instanceof NoSpaceError) await removeIfListed(disk, temporary);
    throw error;
  }
}

/** Durably renames a complete file from its temporary name. */
export async function publish(disk: Disk, name: string): Promise<void> {
  await disk.rename(temporaryName(name), name);
  await syncDirectory(disk);
}

export async function removeIfListed(disk: Disk, name: string): Promise<void> {
  if ((await disk.list()).includes(name)) await disk.remove(name);
}

/** Whether `name` exists and consists of `bytes` zeros. */
export async function isZeroFile(disk: Disk, name: string, bytes: number): Promise<boolean> {
  if (!(await disk.list()).includes(name)) return false;
  return withFile(
    disk,
    name,
    async (file) => (await file.size()) === bytes && isZero(await file.read(0, bytes)),
  );
}

/** Removes the log's files whose creation did not finish. */
export async function removeTemporaryFiles(disk: Disk): Promise<void> {
  for (const name of (await disk.list()).filter(isLogTemporary)) await disk.remove(name);
}

/**
 * Renames an all-zero file to the temporary name of the new segment. Durable before anything is written to the file.
 */
async function adopt(disk: Disk, from: string, name: string): Promise<void> {
  await disk.rename(from, temporaryName(name));
  await syncDirectory(disk);
}

/** Obtains zeros from the preallocated segment, else from a new file, else, on a full disk, from the reserve. */
async function obtainZeros(
  settings: LogSettings,
  name: string,
  preallocated: string | undefined,
): Promise<void> {
  const { disk, segmentBytes } = settings;
  if (preallocated !== undefined) return adopt(disk, preallocated, name);
  try {
    await createPaddedFile(disk, name, { bytes: segmentBytes });
  } catch (error) {
    if (!(error instanceof NoSpaceError)) throw error;
    for (const reserve of (await disk.list()).filter(isReserve)) {
      if (await isZeroFile(disk, reserve, segmentBytes)) return adopt(disk, reserve, name);
    }
    throw error;
  }
}

/**
 * Overwrites the start of the temporary file of `name`, and syncs it. If a copy-on-write file system has no space for
 * that, removes the file and returns false.
 */
async function overwriteOrRemove(disk: Disk, name: string, parts: readonly Uint8Array[]): Promise<boolean> {
  try {
    await withFile(disk, temporaryName(name), async (file) => {
      let offset = 0;
      for (const part of parts) {
        if (part.length > 0) await file.write(offset, part);
        offset += part.length;
      }
      await syncFile(file, name);
    });
    return true;
  } catch (error) {
    if (!(error instanceof NoSpaceError)) throw error;
    await disk.remove(temporaryName(name));
    await syncDirectory(disk);
    return false;
  }
}

/** As `createPaddedFile`, but deletes reserve files until the file fits. @throws NoSpaceError */
async function createInPlaceOfReserve(disk: Disk, name: string, content: PaddedContent): Promise<void> {
  for (const reserve of (await disk.list()).filter(isReserve)) {
    try {
      await createPaddedFile(disk, name, content);
      return;
    } catch (error) {
      if (!(error instanceof NoSpaceError)) throw error;
    }
    await disk.remove(reserve);
    await syncDirectory(disk);
  }
  await createPaddedFile(disk, name, content);
}

/**
 * Turns an obsolete segment into a reserve file. On a full disk, other files could take the space of a deleted segment,
 * and the next recovery needs that space.
 */
export async function recycleAsReserve(settings: LogSettings, name: string): Promise<void> {
  const { disk, segmentBytes, reserveSegments } = settings;
  const names = await disk.list();
  const free = Array.from({ length: reserveSegments }, (_, index) => reserveName(index + 1)).find(
    (reserve) => !names.includes(reserve),
  );
  const bytes = await fileSize(disk, name);
  if (free === undefined || bytes !== segmentBytes) return disk.remove(name);
  await disk.rename(name, temporaryName(free));
  await syncDirectory(disk);
  if (await overwriteOrRemove(disk, free, [Buffer.alloc(segmentBytes)])) await publish(disk, free);
}

/**
 * Creates a segment with a header and copied frames. The segment is complete and synced before it gets its final name.
 * @param preallocated name of the preallocated segment, verified to be all zero
 * @throws NoSpaceError if the disk is full and there is neither a preallocated segment nor a reserve
 */
export async function createSegment(
  settings: LogSettings,
  header: SegmentHeader,
  frames: Uint8Array,
  preallocated: string | undefined,
): Promise<void> {
  const { disk, segmentBytes, trace } = settings;
  const name = segmentName(header.number);
  await obtainZeros(settings, name, preallocated);
  const parts = [writeSegmentHeader(header), frames];
  if (!(await overwriteOrRemove(disk, name, parts)))
    await createInPlaceOfReserve(disk, name, { head: Buffer.concat(parts), bytes: segmentBytes });
  trace('recovery-segment-synced');
  await disk.rename(temporaryName(name), name);
  trace('recovery-segment-renamed');
  await syncDirectory(disk);
}
