// Writes the Node.js of the release to build/node: bin/node, the libraries that it loads, and their licenses. The folder can be moved.
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { licenseFilesIn, noticeOf, run } from './tools.js';

const folder = 'build/node';
const environment = resolve(`${folder}.conda`);
const glibc = /^(lib(c|m|dl|rt|pthread)\.so|ld-linux)/;

function installPackages() {
  const pins = readFileSync('release/node-packages.txt', 'utf8').match(/^\w.*/gm);
  // The pinned builds exist only for x86-64. Other processors get the same versions.
  const packages = process.arch === 'x64' ? pins : pins.map((pin) => pin.replace(/=(.*)=.*/, '==$1'));
  run('micromamba', [
    ...['create', '--quiet', '--yes', '--no-deps', '--override-channels', '--channel', 'conda-forge'],
    // OpenSSL loads its configuration and modules from a path in its library. On the user's machine, anybody might own the build's path.
    ...['--prefix', environment, '--relocate-prefix', '/opt/synod/lib/node'],
    ...packages,
  ]);
}

/** Returns the names of the libraries that a file needs. Throws if the file would look for anything where it was built. */
function librariesOf(path) {
  const section = run('readelf', ['--dynamic', path]);
  const valuesOf = (tag) =>
    [...section.matchAll(new RegExp(`\\(${tag}\\).*\\[(.*)\\]`, 'g'))].map(([, value]) => value);
  const searchPaths = valuesOf('R(?:UN)?PATH').flatMap((list) => list.split(':'));
  if (searchPaths.some((entry) => !entry.startsWith('$ORIGIN')) || readFileSync(path).includes(environment))
    throw new Error(`${path} is not relocatable`);
  return valuesOf('NEEDED').filter((name) => !glibc.test(name));
}

function copyProgram() {
  const files = new Set(['bin/node']);
  for (const file of files) {
    copyFileSync(join(environment, file), join(folder, file));
    for (const name of librariesOf(join(folder, file))) files.add(`lib/${name}`);
  }
}

function packageNotice(recordPath) {
  const { license, extracted_package_dir: unpacked } = JSON.parse(readFileSync(recordPath, 'utf8'));
  const files = ['info/licenses', 'share/licenses'].flatMap((name) => licenseFilesIn(join(unpacked, name)));
  // GCC's packages have only the exception to their license.
  if (license.startsWith('GPL-3.0')) files.push('release/licenses/GPL-3.0.txt');
  return noticeOf(`${basename(recordPath, '.json')} from conda-forge, ${license}`, files);
}

function writeLicenses() {
  const records = join(environment, 'conda-meta');
  const names = readdirSync(records).filter((name) => name.endsWith('.json'));
  writeFileSync(
    join(folder, 'LICENSES.txt'),
    names.map((name) => packageNotice(join(records, name))).join(''),
  );
}

if (process.platform !== 'linux') throw new Error('the release can be built only on Linux');
for (const path of [environment, folder]) rmSync(path, { recursive: true, force: true });
installPackages();
for (const name of ['bin', 'lib']) mkdirSync(join(folder, name), { recursive: true });
copyProgram();
writeLicenses();
rmSync(environment, { recursive: true });
