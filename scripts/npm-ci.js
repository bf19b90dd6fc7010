/** With these flags, `npm ci` installs what the lock file lists into the current folder, regardless of the user's settings. */
export const exactInstallFlags = [
  '--ignore-scripts',
  '--include=optional',
  '--include=peer',
  '--no-legacy-peer-deps',
  '--install-strategy=hoisted',
  '--location=project',
  '--no-global',
  '--no-dry-run',
  '--no-engine-strict',
  '--package-lock',
  '--no-package-lock-only',
  '--loglevel=warn',
];

/** Prints the standard error of `npm ci`. Returns a problem if npm has only warned of a file that it could not write, as on a full disk. */
export function reviewNpmLog(log) {
  const lines = log.split('\n').filter((line) => line !== '');
  const isUnpackError = (line) => line.includes('TAR_ENTRY_ERROR');
  for (const line of lines) if (!isUnpackError(line)) console.error(line);
  // As root of a user namespace, npm may be unable to set the owners of files, but writes them whole.
  const cause = lines
    .find((line) => isUnpackError(line) && !/, [fl]?chown\b/.test(line))
    ?.replace(/.*TAR_ENTRY_ERROR\s*/, '');
  return cause === undefined ? undefined : `npm could not unpack a package (${cause})`;
}
