/** A draft lies in a directory that only its user can enter, so the backup and swap files of an editor are private too. */
import { createReadStream } from 'node:fs';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { describeSystemError } from '../../../runtime/errors.js';
import { storageFailure } from '../../errors.js';
import { readWhole } from '../input.js';

/** The end of the key lets an editor recognize the syntax. */
const fileNameOf = (key: string): string =>
  basename(key)
    .slice(-64)
    .replaceAll(/[^\w.-]/g, '_')
    .replace(/^[.-]*$/, 'value');

/** Returns the path of a new draft. @throws CommandFailure */
export async function createDraft(key: string, value: Uint8Array): Promise<string> {
  let path: string | undefined;
  try {
    path = resolve(await mkdtemp(join(tmpdir(), 'synod-edit-')), fileNameOf(key));
    await writeFile(path, value, { mode: 0o600 });
    return path;
  } catch (error) {
    if (path !== undefined) await removeDraft(path);
    throw storageFailure(
      `cannot write a draft in ${tmpdir()}: ${describeSystemError(error)}; name another directory in the variable TMPDIR`,
    );
  }
}

/** @throws CommandFailure */
export const readDraft = (path: string): Promise<Buffer> => readWhole(path, createReadStream(path));

/** Whether a draft is still as it was created. An editor that is killed can leave the text in another file. */
export async function isUntouched(path: string, value: Uint8Array): Promise<boolean> {
  const names = await readdir(dirname(path)).catch(() => []);
  const content = await readDraft(path).catch(() => undefined);
  return names.length === 0 || (names.length === 1 && content?.equals(value) === true);
}

/** Removes a draft with its directory. A file that a user has named from elsewhere stays. */
export async function removeDraft(path: string): Promise<void> {
  const directory = dirname(path);
  const isOwn = /^synod-edit-\w{6}$/.test(basename(directory));
  if (isOwn && dirname(directory) === resolve(tmpdir()))
    await rm(directory, { recursive: true, force: true });
}
