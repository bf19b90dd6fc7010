// Checks the unpacked Node.js in NODE_DIR, and copies it. It may be for another processor or system, so its files are only read.
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import semver from 'semver';
import { cpuOf, isElf, librariesOf } from './elf.js';
import { jsonIn, noticeOf, ReleaseError } from './tools.js';

/** The parts of glibc and of GCC's runtime. The archive takes only bin/node, so any other library would be missing. */
const systemLibrary = /^(lib(c|m|dl|rt|pthread|stdc\+\+|gcc_s|atomic)\.so|ld-linux)/;

const unusable = (folder, problem) =>
  new ReleaseError(
    `NODE_DIR must be an unpacked linux-x64 or linux-arm64 build from nodejs.org, but ${folder} ${problem}.`,
  );

function readPart(folder, path) {
  try {
    return readFileSync(join(folder, path));
  } catch (error) {
    throw unusable(folder, error.code === 'EACCES' ? `has an unreadable ${path}` : `has no ${path}`);
  }
}

/** Returns the processor of bin/node. */
function checkProgram(folder) {
  const program = readPart(folder, 'bin/node');
  if (!isElf(program)) throw unusable(folder, 'is not for Linux');
  let cpu;
  let libraries;
  try {
    cpu = cpuOf(program);
    libraries = cpu && librariesOf(program);
  } catch {
    throw unusable(folder, 'has a damaged bin/node');
  }
  if (cpu === undefined) throw unusable(folder, 'is for another processor');
  if (!libraries.includes('libc.so.6')) throw unusable(folder, 'is not for glibc');
  const missing = libraries.find((name) => !systemLibrary.test(name));
  if (missing !== undefined) throw unusable(folder, `needs the shared library ${missing}`);
  return cpu;
}

/** Returns the version of Node.js. */
function checkVersion(folder) {
  const path = 'include/node/node_version.h';
  const header = readPart(folder, path).toString();
  const numberOf = (part) => new RegExp(`^#define NODE_${part}_VERSION (\\d+)`, 'm').exec(header)?.[1];
  const version = ['MAJOR', 'MINOR', 'PATCH'].map(numberOf).join('.');
  if (!semver.valid(version)) throw unusable(folder, `has no version in ${path}`);
  const range = jsonIn('package.json').engines.node;
  if (!semver.satisfies(version, range))
    throw new ReleaseError(`Synod needs Node.js ${range}, but ${folder} has ${version}.`);
  return version;
}

/** Throws a ReleaseError unless the folder has a Node.js that can go into the archive. */
export function checkUpstreamNode(nodeDir) {
  // zsh and dash do not expand the tilde in `make release NODE_DIR=~/node`.
  const folder = nodeDir.startsWith('~/') ? join(homedir(), nodeDir.slice(2)) : nodeDir;
  if (!existsSync(folder)) throw unusable(folder, 'does not exist');
  if (!statSync(folder).isDirectory()) throw unusable(folder, 'is not a folder');
  const cpu = checkProgram(folder);
  const version = checkVersion(folder);
  readPart(folder, 'LICENSE');
  return { folder, cpu, version };
}

/** Writes a folder like build/node. */
export function copyUpstreamNode({ folder, version }, target) {
  mkdirSync(join(target, 'bin'), { recursive: true });
  copyFileSync(join(folder, 'bin/node'), join(target, 'bin/node'));
  chmodSync(join(target, 'bin/node'), 0o755);
  writeFileSync(join(target, 'LICENSES.txt'), noticeOf(`Node.js ${version}`, [join(folder, 'LICENSE')]));
}
