// Writes a tar file and its checksum without the programs of the machine, whose flags differ between GNU, BSD and busybox.
import { createHash } from 'node:crypto';
import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { createSync } from 'tar';

/** Returns the path and all paths below it, sorted by name, each folder before its content. */
function pathsFrom(path) {
  if (!statSync(path).isDirectory()) return [path];
  const names = readdirSync(path).sort();
  return [path, ...names.flatMap((name) => pathsFrom(join(path, name)))];
}

/** Writes TREE.tar.gz. When root unpacks an archive, tar restores its owners and modes, so those of this user must not get into it. */
export function pack(tree) {
  const paths = pathsFrom(tree);
  for (const path of paths) chmodSync(path, statSync(path).mode & 0o111 ? 0o755 : 0o644);
  const cwd = dirname(tree);
  const options = {
    cwd,
    file: `${tree}.tar.gz`,
    strict: true,
    gzip: true,
    noDirRecurse: true,
    portable: true,
    // A portable archive would date its folders to 1970.
    onWriteEntry: (entry) => (entry.mtime = statSync(join(cwd, entry.path)).mtime),
  };
  createSync(
    options,
    paths.map((path) => relative(cwd, path)),
  );
}

/** Writes SHA256SUMS for all archives in the folder, in the format of sha256sum. */
export function writeChecksums(folder) {
  const lineOf = (path) =>
    `${createHash('sha256').update(readFileSync(path)).digest('hex')}  ${basename(path)}\n`;
  const names = readdirSync(folder).filter((name) => /^synod-.*\.tar\.gz$/.test(name));
  const lines = names.sort().map((name) => lineOf(join(folder, name)));
  writeFileSync(join(folder, 'SHA256SUMS'), lines.join(''));
}
