// Measures `synod history` on a trail of a million records, and how much it delays another client. See docs/reference/performance.md.
import { execFile } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Command } from 'commander';
import { Clerk } from '../src/client/clerk.js';
import { dataDirOption, parsePositive } from './options.js';
import { median, percentile } from './statistics.js';
import { ownCheckout } from './systems/programs.js';
import { programIn, synodWithTrails } from './systems/synod.js';
import { Workspace } from './systems/workspace.js';

const { dataDir, thousands } = new Command('trail')
  .option('--thousands <count>', 'size of the trail, in thousands of records', parsePositive, 1000)
  .addOption(dataDirOption())
  .parse()
  .opts<{ dataDir: string; thousands: number }>();

const rounds = 7;
const workspace = new Workspace(dataDir);
workspace.closeAtExit();
const system = synodWithTrails(workspace);
const { ports } = await system.start(mkdtempSync(join(workspace.directory, 'data-')));
const endpoints = ports.map((port) => `127.0.0.1:${port}`);
const clerk = new Clerk({ endpoints, timeoutMs: 60_000 });

/** Writes at the replica that searches, one put at a time, and returns the latencies. */
async function latenciesDuring(work: Promise<unknown>): Promise<number[]> {
  const latenciesMs: number[] = [];
  const state = { hasEnded: false };
  void Promise.allSettled([work]).then(() => (state.hasEnded = true));
  while (!state.hasEnded) {
    const beganMs = performance.now();
    await fetch(`http://${endpoints[0] ?? ''}/v3/kv/put`, { method: 'POST', body: '{"key":"eA=="}' }).then(
      (response) => response.text(),
    );
    latenciesMs.push(performance.now() - beganMs);
  }
  await work;
  return latenciesMs;
}

async function timed(command: string, ...words: string[]): Promise<number> {
  const beganMs = performance.now();
  const line = [programIn(ownCheckout), command, ...words, '--json', '--endpoints', endpoints[0] ?? ''];
  const { stdout } = await promisify(execFile)(process.execPath, line);
  if (command === 'history' && !stdout.includes('127.0.0.1'))
    throw new Error(`the author is missing: ${stdout}`);
  return performance.now() - beganMs;
}

try {
  // The only change of this key is the oldest record, so each search reads the whole trail.
  await clerk.put('config/rare', 'value');
  for (let count = 0; count < thousands; count += 1)
    await Promise.all(
      Array.from({ length: 1000 }, (_, index) => clerk.put(`/registry/pods/default/pod-${index}`, 'v')),
    );
  // `get` has the same start of a process, which also takes the processor from the replicas.
  for (const command of ['get', 'history']) {
    const durationsMs: number[] = [];
    const latenciesMs: number[] = [];
    for (let round = 0; round < rounds; round += 1) {
      durationsMs.push(await timed(command, 'config/rare'));
      latenciesMs.push(...(await latenciesDuring(timed(command, 'config/rare'))));
    }
    const middle = percentile(latenciesMs, 0.5)?.toFixed(1);
    const high = percentile(latenciesMs, 0.99)?.toFixed(1);
    const longest = percentile(latenciesMs, 1)?.toFixed(1);
    console.log(
      `synod ${command}: ${median(durationsMs).toFixed(0)} ms; puts meanwhile: median ${middle} ms, 99th percentile ${high} ms, longest ${longest} ms`,
    );
  }
} finally {
  await clerk.close();
  await workspace.stopAll();
}
