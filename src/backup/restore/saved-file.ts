import { isBoltFile, type ReadableFile } from '../../etcd-data/bolt-reader.js';
import { nodeFiles, withFile } from '../../etcd-data/file.js';
import { explained } from './errors.js';
import { EtcdReader } from './etcd-reader.js';
import type { Opening, SavedFile, SnapshotReader } from './reader.js';
import { SynodReader } from './synod-reader.js';

/** Opens a snapshot file with the reader for its format. */
export function withReader<Value>(
  path: string,
  use: (reader: SnapshotReader) => Promise<Value>,
  files = nodeFiles,
): Promise<Value> {
  const read = async (file: ReadableFile): Promise<Value> =>
    use((await isBoltFile(file)) ? new EtcdReader(path, file, files) : new SynodReader(path));
  return withFile(path, read, files);
}

/** Reads only the start of a file, and verifies nothing. */
export const savedOpening = (path: string, files = nodeFiles): Promise<Opening> =>
  withReader(path, (reader) => reader.opening(), files);

/** @throws SnapshotError */
export async function openSavedFile(path: string, files = nodeFiles): Promise<SavedFile> {
  const content = await explained(path, () => withReader(path, (reader) => reader.content(), files));
  return { ...content, path, readChanges: (use) => explained(path, () => content.readChanges(use)) };
}
