import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Kind } from './files.js';
import { failure, resultMark, type Result } from './result.js';

/** A Node.js that no longer knows a flag of V8 would refuse to start with it. */
function v8Flags(...names: string[]): string[] {
  const { status } = spawnSync(process.execPath, [...names.map((name) => `--${name}`), '--eval', '0']);
  return status === 0 ? names.flatMap((name) => ['--node-option', name]) : [];
}

const parallel = (jobs: number): string[] => ['--parallel', '--jobs', String(jobs)];

/** A private /run keeps the names of network namespaces apart from those of other files. */
const isolation = [
  'unshare',
  '-rmn',
  '/bin/sh',
  '-c',
  'mount -t tmpfs tmpfs /run && ip link set lo up && exec "$@"',
  '-',
];

function commandOf(kind: Kind): string[] {
  const reporter = join(import.meta.dirname, 'reporter.js');
  const mocha = [process.execPath, 'node_modules/.bin/mocha', '--reporter', reporter];
  if (kind === 'isolated') return [...isolation, ...mocha, '--exit'];
  // Inlining by V8 costs short tests more CPU time than it saves.
  const noInlining = 'no-turbo-inlining';
  // Tests with real clocks mostly wait, so more of them than there are cores run side by side.
  if (kind !== 'deterministic')
    return [...mocha, ...parallel(kind === 'lab' ? 4 : 3), ...v8Flags(noInlining)];
  return [
    ...mocha,
    // With one job, the files would share a root suite.
    ...parallel(Math.max(2, availableParallelism())),
    // Simulations fill a small young generation too often.
    ...v8Flags(noInlining, 'min-semi-space-size=64', 'max-semi-space-size=64'),
    '--require',
    join(import.meta.dirname, 'no-sockets.js'),
  ];
}

/** Yields a result for each of the files, which has a failure if the file has run no test. */
export async function* runMocha(
  kind: Kind,
  names: readonly string[],
  signal: AbortSignal,
): AsyncGenerator<Result> {
  const [program = '', ...words] = [...commandOf(kind), ...names.map((name) => `build/test/${name}.test.js`)];
  // mocha ends its workers only after SIGINT.
  const child = spawn(program, words, { stdio: ['ignore', 'pipe', 'inherit'], signal, killSignal: 'SIGINT' });
  const exited = once(child, 'close').then(([code, cause]) => String(code ?? cause), String);
  const missing = new Set(names);
  let hasFailure = false;
  for await (const line of createInterface(child.stdout)) {
    const [text = '', json] = line.split(resultMark);
    if (json === undefined || text !== '') console.log(text);
    if (json === undefined) continue;
    const result = JSON.parse(json) as Result;
    missing.delete(result.name);
    hasFailure ||= result.failures.length > 0;
    yield result;
  }
  const exit = await exited;
  for (const name of missing) yield failure(name, 'no test of this file has run');
  if (exit !== '0' && !hasFailure && missing.size === 0) yield failure('mocha', `it has exited with ${exit}`);
}
