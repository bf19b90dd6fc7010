/**
 * A file operation that hangs keeps Node.js from ending in two ways. On the main thread, as in a page fault of a state file, it keeps the
 * handler of SIGTERM from running. On any other thread it blocks `process.exit`, which waits for all threads. The process is killed in
 * both cases, which loses nothing that it has acknowledged.
 */
import { spawn } from 'node:child_process';
import { constants } from 'node:os';
import { Worker } from 'node:worker_threads';
import { isTestedLine } from './v8-flags.js';

const terminationLimitMs = 5000;
const exitLimitMs = 2000;

/** Node.js has no public way to receive a signal on another thread. */
const signalWatcher = `
  process.emitWarning = () => {};
  const { Signal } = require('internal/test/binding').internalBinding('signal_wrap');
  const signal = new Signal();
  signal.onsignal = () => {
    signal.close();
    setTimeout(() => process.kill(process.pid, 'SIGKILL'), ${terminationLimitMs});
  };
  signal.start(${constants.signals.SIGTERM});
`;

/** Its input ends with the parent process. */
const exitWatcher = `
  process.stdin.on('end', () => process.exit()).resume();
  setTimeout(() => process.ppid === ${process.pid} && process.kill(process.ppid, 'SIGKILL'), ${exitLimitMs});
`;

/** Without its watcher, the process still ends unless a disk hangs. */
const ignoreFailure = (): void => undefined;

let hasAbandonedWork = false;

/** The workers that are within a file operation. */
export const blockingThreads = new Set<Worker>();

/** Declares that the process will exit without waiting for work that may block a thread. */
export function abandonWork(): void {
  hasAbandonedWork = true;
}

/** Kills this process if it does not end soon after SIGTERM, or after it has begun to exit. */
export function guardExit(): void {
  process.once('exit', watchExit);
  // On other lines, only the SIGKILL of a service manager ends a blocked main thread.
  if (!isTestedLine) return;
  try {
    watchSignal();
  } catch {
    // The system allows no further thread, and a replica can serve without this one.
  }
}

function watchSignal(): void {
  const worker = new Worker(signalWatcher, {
    eval: true,
    execArgv: ['--expose-internals'],
    env: {},
    // The default would reserve addresses that a state file needs under `ulimit -v`.
    resourceLimits: { codeRangeSizeMb: 4, maxYoungGenerationSizeMb: 1 },
  });
  worker.on('error', ignoreFailure).unref();
}

/** An exit stops the workers first, so only another process can watch it. */
function watchExit(): void {
  const hasFileOperation = process.getActiveResourcesInfo().some((name) => name.includes('Req'));
  if (!hasAbandonedWork && !hasFileOperation && blockingThreads.size === 0) return;
  spawn(process.execPath, ['--eval', exitWatcher], {
    cwd: '/',
    env: { ...process.env, NODE_OPTIONS: '' },
    stdio: ['pipe', 'ignore', 'ignore'],
  }).on('error', ignoreFailure);
}
