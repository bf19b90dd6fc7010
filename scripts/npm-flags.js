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
  // Two tools of `make lint` do not support every Node.js, and the warnings about them would only confuse.
  '--loglevel=error',
];
