/**
 * A command saves a file in a folder of its own beside the target, so that two runs never publish each other's unfinished work. The name
 * of the folder identifies its process, so that a later run can delete what a killed one has left.
 */

import { statSync } from 'node:fs';
import { hostname } from 'node:os';
import { mkdtemp, readdir, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { syncNodeDirectory } from '../nodejs/disk.js';
import { hasCode } from '../runtime/errors.js';
import { SnapshotError } from './restore/errors.js';

const draftPrefix = '.synod-draft-';

export const isDraft = (name: string): boolean => name.startsWith(draftPrefix);

/** A draft that cannot be deleted, such as that of another user, only takes space. */
const discard = (folder: string): Promise<void> =>
  rm(folder, { recursive: true, force: true }).catch(() => undefined);

/** Containers can share a host name without seeing each other's processes. */
function localPrefix(): string {
  const namespace = statSync('/proc/self/ns/pid', { throwIfNoEntry: false })?.ino ?? 0;
  return `${draftPrefix}${encodeURIComponent(hostname())}-${namespace}@`;
}

/** On a shared file system, only its age shows that the draft of another machine is abandoned. */
const draftLimitMs = 24 * 3_600_000;

async function isAbandoned(parent: string, name: string): Promise<boolean> {
  try {
    if (name.startsWith(localPrefix())) process.kill(Number.parseInt(name.slice(localPrefix().length)), 0);
    return Date.now() - (await stat(join(parent, name))).mtimeMs > draftLimitMs;
  } catch (error) {
    return hasCode(error, 'ESRCH');
  }
}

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
  // A directory can allow writes without listings.
  const drafts = (await readdir(parent).catch(() => [])).filter(isDraft);
  for (const name of drafts) if (await isAbandoned(parent, name)) await discard(join(parent, name));
  const folder = await mkdtemp(join(parent, `${localPrefix()}${process.pid}-`));
  try {
    const draftPath = join(folder, basename(path));
    const saved = await save(draftPath);
    await checkTarget(path, overwrites);
    await rename(draftPath, path);
    await syncNodeDirectory(parent);
    return saved;
  } finally {
    await discard(folder);
  }
}
