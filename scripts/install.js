// Runs `npm ci` unless node_modules/ has all that package-lock.json lists for this machine. A timestamp would not show that npm has left
// packages out, as it does under NODE_ENV=production and when the download of a native binary fails.
import { existsSync, rmSync } from 'node:fs';
import { readJson, run, updateCheckout } from './checkout.js';
import { exactInstallFlags, reviewNpmLog } from './npm-ci.js';

/** npm writes this file last. */
const installedPath = 'node_modules/.package-lock.json';

function libcOfProcess() {
  // The report would otherwise look up the name of each socket's address.
  process.report.excludeNetwork = true;
  return process.report.getReport().header.glibcVersionRuntime === undefined ? 'musl' : 'glibc';
}

const machine = { os: process.platform, cpu: process.arch, libc: libcOfProcess() };

function isNeeded(entry) {
  if (!entry.optional) return true;
  return Object.entries(machine).every(([property, value]) => entry[property]?.includes(value) ?? true);
}

function isInstalled(path, { version, bin = {} }) {
  const commands = Object.keys(bin).map((name) => path.replace(/(.*node_modules).*/, `$1/.bin/${name}`));
  return readJson(`${path}/package.json`)?.version === version && commands.every((file) => existsSync(file));
}

function missingPackages() {
  const lock = readJson('package-lock.json');
  if (lock === undefined) throw new Error('package-lock.json is missing or damaged');
  return Object.entries(lock.packages)
    .filter(([path, entry]) => path !== '' && isNeeded(entry) && !isInstalled(path, entry))
    .map(([path]) => path);
}

function rejectDamage(log) {
  const problem = reviewNpmLog(log);
  if (problem === undefined) return;
  rmSync(installedPath, { force: true });
  throw new Error(problem);
}

async function install() {
  console.error('installing the npm packages');
  rmSync(installedPath, { force: true });
  const platform = Object.entries(machine).map(([property, value]) => `--${property}=${value}`);
  await run('npm', ['ci', '--include=dev', '--bin-links', ...platform, ...exactInstallFlags], {
    onLog: rejectDamage,
  });
  const [missing] = missingPackages();
  if (missing !== undefined)
    throw new Error(`npm did not install ${missing}; check the network and the free disk space`);
}

await updateCheckout(() => existsSync(installedPath) && missingPackages().length === 0, install);
