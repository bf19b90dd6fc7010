import { readOnlyDisk } from '../../../src/nodejs/disk.js';
import { openStore } from '../../../src/state/mvcc/disk/file.js';
import { Leases } from '../../../src/state/mvcc/leases.js';
import { StateFiles } from '../../../src/storage/state-files.js';

/** What the state file of a stopped replica holds: its keys, those with a summary, and its deferred deletions. */
export async function stoppedFile(directory: string) {
  const disk = readOnlyDisk(directory);
  const files = new StateFiles(disk, await disk.list());
  try {
    const { backend, keyCount } = openStore((await files.open(files.found[0]!)).table, new Leases());
    const spans = backend.reader.stored!.counts?.spans.filter(({ isSummarized }) => isSummarized);
    const converted = spans?.reduce((sum, span) => sum + span.keyCount, 0);
    return { converted, keyCount, deletions: backend.deletions.length };
  } finally {
    await files.close();
  }
}
