// What install.js and build.js share: they change node_modules/ and build/, and may run twice at once or be interrupted at any time.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const lockPath = 'build/.lock';
/** The owner of the lock writes it this often. A process id would not show that an owner in another container was killed. */
const heartbeatMs = 1000;
const abandonedMs = 10_000;
const waitLimitMs = 30 * 60_000;

const children = new Set();

/** Returns undefined for a file that is missing or was cut short. */
export function readJson(path) {
  try {
    return JSON.parse(readFileSync(path, 'utf8'));
  } catch {
    return undefined;
  }
}

/** Rejects if the program fails. Its output goes to standard error, because `npm pack` prints its result after a build. */
export async function run(program, words, variables = {}) {
  const child = spawn(program, words, { stdio: ['ignore', 2, 2], env: { ...process.env, ...variables } });
  children.add(child);
  const [code, signal] = await once(child, 'exit').catch((error) => {
    throw new Error(`cannot run ${program} (${error.code}); install it`);
  });
  children.delete(child);
  if (code !== 0) throw new Error(`${[program, ...words].join(' ')} exited with ${code ?? signal}`);
}

function tryLock() {
  try {
    writeFileSync(lockPath, '', { flag: 'wx' });
    return true;
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
    const writtenMs = statSync(lockPath, { throwIfNoEntry: false })?.mtimeMs ?? Date.now();
    if (Math.abs(Date.now() - writtenMs) > abandonedMs) rmSync(lockPath, { force: true });
    return false;
  }
}

async function lock() {
  mkdirSync('build', { recursive: true });
  const pollMs = 200;
  for (let waitedMs = 0; !tryLock(); waitedMs += pollMs) {
    if (waitedMs === heartbeatMs) console.error('waiting for another build in this folder');
    if (waitedMs > waitLimitMs) throw new Error('another build in this folder does not end');
    await sleep(pollMs);
  }
  setInterval(() => writeFileSync(lockPath, '.'), heartbeatMs).unref();
  process.on('exit', () => {
    for (const child of children) child.kill('SIGKILL');
    rmSync(lockPath, { force: true });
  });
  // The default action of a signal would skip that handler.
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
}

/** Runs `update` under the lock, unless `isCurrent` returns true. A failure prints one line, and ends the process. */
export async function updateCheckout(isCurrent, update) {
  try {
    // A checkout that needs no work may be read-only.
    if (isCurrent()) return;
    await lock();
    if (!isCurrent()) await update();
  } catch (error) {
    console.error(`synod: ${error.message}`);
    process.exit(1);
  }
}
