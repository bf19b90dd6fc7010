/**
 * A command saves a file in a folder of its own beside the target, so that two runs never publish each other's unfinished work. Backups
 * often lie on shared file systems, where no lock can distinguish a killed run from a slow one. So a run deletes all earlier drafts of its
 * target, and a run that has lost its draft fails.
 */

import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { syncNodeDirectory } from '../nodejs/disk.js';
import { SnapshotError } from './restore/errors.js';

const draftPrefix = '.synod-draft-';

export const isDraft = (name: string): boolean => name.startsWith(draftPrefix);

/** A draft that cannot be deleted, such as that of another user, only takes space. */
const discard = (folder: string): Promise<void> =>
  rm(folder, { recursive: true, force: true }).catch(() => undefined);

/** @throws SnapshotError */
async function checkTarget(path: string, overwrites: boolean): Promise<void> {
  const found = await stat(path).catch(() => undefined);
  if (found === undefined) return;
  // The rename would replace a device or a pipe, and not write to it.
  if (!found.isFile()) throw new SnapshotError(`${path} is not a regular file; nothing was saved`);
  if (!overwrites) throw new SnapshotError(`${path} was created meanwhile; nothing was saved`);
}

/** @param save writes a durable file, and may leave others beside it @throws SnapshotError, or an error of the file system */
export async function saveThroughDraft<Value>(
  path: string,
  overwrites: boolean,
  save: (draftPath: string) => Promise<Value>,
): Promise<Value> {
  await checkTarget(path, overwrites);
  const parent = dirname(resolve(path));
  const prefix = `${draftPrefix}${createHash('sha256').update(basename(path)).digest('hex').slice(0, 16)}-`;
  for (const name of await readdir(parent)) if (name.startsWith(prefix)) await discard(join(parent, name));
  const folder = await mkdtemp(join(parent, prefix));
  try {
    const draftPath = join(folder, basename(path));
    const saved = await save(draftPath);
    await checkTarget(path, overwrites);
    await rename(draftPath, path);
    await syncNodeDirectory(parent);
    return saved;
  } catch (error) {
    throw existsSync(folder)
      ? error
      : new SnapshotError(`a later command is saving ${path}; this one has saved nothing`);
  } finally {
    await discard(folder);
  }
}
