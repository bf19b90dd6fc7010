// What install.js and build.js share: they change node_modules/ and build/, and may run twice at once or be interrupted at any time.
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync, statfsSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** Each says that a part of build/ is complete. */
export const stampPaths = { product: 'build/.built', tests: 'build/.tests-built' };

const lockPath = 'build/.lock';
const ownId = randomUUID();
/** The owner of the lock touches it this often. A process id would not show that an owner in another container was killed. */
const heartbeatMs = 1000;
const abandonedMs = 10_000;
const waitLimitMs = 30 * 60_000;
/** The tools do not all name a full disk as the cause of their failure. */
const nearlyFullBytes = 100 * 2 ** 20;

const children = new Set();

/** Returns undefined for a file that is missing or was cut short. */
export function readJson(path) {
  try {
    return JSON.parse(readFileSync(path, 'utf8'));
  } catch {
    return undefined;
  }
}

/**
 * Rejects if the program fails. Its output goes to standard error, because `npm pack` prints its result after a build.
 * @param onLog gets the standard error of the program instead, once that has ended
 */
export async function run(program, words, { variables = {}, onLog } = {}) {
  const stdio = ['ignore', 2, onLog === undefined ? 2 : 'pipe'];
  const child = spawn(program, words, { stdio, env: { ...process.env, ...variables } });
  children.add(child);
  let log = '';
  child.stderr?.setEncoding('utf8').on('data', (text) => (log += text));
  const [code, signal] = await once(child, 'close').catch((error) => {
    throw new Error(`cannot run ${program} (${error.code}); install it`);
  });
  children.delete(child);
  onLog?.(log);
  if (code !== 0) throw new Error(`${basename(program)} ${words[0]} exited with ${code ?? signal}`);
}

function tryLock() {
  try {
    writeFileSync(lockPath, JSON.stringify(ownId), { flag: 'wx' });
    return true;
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
    const writtenMs = statSync(lockPath, { throwIfNoEntry: false })?.mtimeMs ?? Date.now();
    if (Math.abs(Date.now() - writtenMs) > abandonedMs) rmSync(lockPath, { force: true });
    return false;
  }
}

const ownsLock = () => readJson(lockPath) === ownId;

/** @throws Error if this process was suspended for so long that another one has taken the lock */
function keepLock() {
  if (ownsLock()) return utimesSync(lockPath, new Date(), new Date());
  // The programs of this build may have overwritten files of the other one.
  for (const path of Object.values(stampPaths)) rmSync(path, { force: true });
  throw new Error('another build has run while this one was suspended; run make again');
}

function fail(error) {
  const { bavail, bsize } = statfsSync('.');
  const hint = bavail * bsize < nearlyFullBytes ? '; the disk is nearly full' : '';
  console.error(`synod: ${error.message}${hint}`);
  process.exit(1);
}

async function lock() {
  mkdirSync('build', { recursive: true });
  const pollMs = 200;
  for (let waitedMs = 0; !tryLock(); waitedMs += pollMs) {
    if (waitedMs === heartbeatMs) console.error('waiting for another build in this folder');
    if (waitedMs > waitLimitMs) throw new Error('another build in this folder does not end');
    await sleep(pollMs);
  }
  setInterval(keepLock, heartbeatMs).unref();
  process.on('exit', () => {
    for (const child of children) child.kill('SIGKILL');
    if (ownsLock()) rmSync(lockPath);
  });
  // The default action of a signal would skip that handler.
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
}

/** Runs `update` under the lock, unless `isCurrent` returns true. A failure prints one line, and ends the process. */
export async function updateCheckout(isCurrent, update) {
  process.on('uncaughtException', fail);
  // A checkout that needs no work may be read-only.
  if (isCurrent()) return;
  await lock();
  if (!isCurrent()) await update();
  keepLock();
}
