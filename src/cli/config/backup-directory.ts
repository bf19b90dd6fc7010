/** A replica starts without its backup directory, because clients matter more. The check of its configuration is therefore stricter. */

import { execFile } from 'node:child_process';
import { existsSync, realpathSync } from 'node:fs';
import { mkdtemp, rmdir, stat } from 'node:fs/promises';
import { dirname, join, relative, resolve } from 'node:path';
import { promisify } from 'node:util';
import { describeSystemError } from '../../runtime/errors.js';
import { wrongUsage } from '../errors.js';
import { isSystemError } from '../format.js';
import { unitFor, unitName, type UnitSettings } from './systemd-unit.js';

const nearestExisting = (path: string): string =>
  existsSync(path) || dirname(path) === path ? path : nearestExisting(dirname(path));

function withoutLinks(path: string): string {
  const existing = nearestExisting(path);
  return join(realpathSync(existing), relative(existing, path));
}

const isWithin = (path: string, parent: string): boolean =>
  relative(withoutLinks(parent), withoutLinks(path)).split('/')[0] !== '..';

/** Leaves nothing behind, because a directory of root would be useless to the replica. */
async function writeProblem(path: string, isForOtherUser: boolean): Promise<string | undefined> {
  try {
    await rmdir(await mkdtemp(join(nearestExisting(path), '.synod-check-')));
    return undefined;
  } catch (error) {
    if (isForOtherUser && isSystemError(error, 'EACCES')) return undefined;
    return `cannot be written: ${describeSystemError(error)}`;
  }
}

/** Returns false if that is not certain, as with a writable group, which can stand for an access control list. */
async function isClosedTo(user: string, path: string): Promise<boolean> {
  const found = await promisify(execFile)('id', ['-u', '--', user]).catch(() => undefined);
  const userId = Number(found?.stdout ?? 0);
  const { uid, mode } = await stat(nearestExisting(path));
  return userId !== 0 && (mode & (uid === userId ? 0o200 : 0o022)) === 0;
}

async function problemUnder(unit: UnitSettings, directory: string): Promise<string | undefined> {
  const path = resolve(unit('WorkingDirectory').at(-1) ?? '/', directory);
  // systemd creates these for the user, and a bind mount exists only within the service.
  const provided = [
    ...unit('StateDirectory').map((name) => join('/var/lib', name)),
    ...unit('BindPaths').map((mount) => mount.split(':')[1] ?? mount.replace(/^-/, '')),
  ];
  if (provided.some((parent) => isWithin(path, parent))) return undefined;
  const user = unit('User').at(-1) ?? 'root';
  const remedy = `run \`install -d --owner ${user} --mode 700 ${path}\`, and restart the replica`;
  if (unit('ProtectSystem').at(-1) === 'strict') {
    const opened = unit('ReadWritePaths')
      .map((parent) => parent.replace(/^[-+]+/, ''))
      .filter((parent) => isWithin(path, parent));
    if (opened.length === 0)
      return `is read-only under ${unitName}; add ReadWritePaths=-${path} to [Service] with \`systemctl edit synod\``;
    if (!opened.some((parent) => existsSync(parent)))
      return `does not exist, and ${unitName} cannot create it; ${remedy}`;
  }
  if (await isClosedTo(user, path)) return `cannot be written by the user ${user} of ${unitName}; ${remedy}`;
  return writeProblem(path, true);
}

/** @throws CommandFailure if the replica of a configuration file could not save its backups */
export async function checkBackupDirectory(directory: string, configFile: string): Promise<void> {
  const unit = await unitFor(configFile);
  const problem = await (unit ? problemUnder(unit, directory) : writeProblem(resolve(directory), false));
  if (problem !== undefined) throw wrongUsage(`the backup directory ${directory} ${problem}`);
}
