// --force-new-cluster often stays in a unit or a manifest after it has done its work. A second use would cut the member off from
// those that have joined it since, so the directory remembers the flag until a start omits it.

import { writeChecksummedFile } from '../../storage/checksummed-file.js';
import type { Disk } from '../../storage/disk.js';
import { removeIfExists, syncDirectory } from '../../storage/file-operations.js';

const markerFile = 'forced';

/** Whether the last start had the flag. */
export const wasForced = async (disk: Disk): Promise<boolean> => (await disk.list()).includes(markerFile);

/** @throws NoSpaceError, StorageFailure */
export async function recordForced(disk: Disk, isForced: boolean): Promise<void> {
  if (isForced === (await wasForced(disk))) return;
  if (isForced) return writeChecksummedFile(disk, markerFile, {});
  await removeIfExists(disk, markerFile);
  await syncDirectory(disk);
}
