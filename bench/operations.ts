import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../src/index.js';
import { paced, saturated } from './load/puts.js';
import { runSlices } from './load/slices.js';
import { median, percentile } from './statistics.js';
import { ownCheckout } from './systems/programs.js';
import { programIn, synod } from './systems/synod.js';
import { cpuSecondsOf, untilIdle } from './systems/usage.js';
import { outputOf, Workspace } from './systems/workspace.js';

// Measures `synod du` and the archive: node build/bench/operations.js [du] [archive]

const rounds = 3;
let workspace: Workspace;

/** Counts 1 GiB in values of 4 KiB, while another client puts to the replica that counts. */
async function du(): Promise<void> {
  const { ports, processes } = await synod(workspace).start(join(workspace.directory, 'cluster'));
  const endpoints = ports.map((port) => `127.0.0.1:${port}`);
  const clerk = new Clerk({ endpoints });
  await saturated(clerk, ['/registry/'], (count) =>
    count < 2 ** 18 ? `kind-${count % 40}/namespace-${count % 101}/${count}` : undefined,
  );
  const report = async (title: string, run: () => Promise<unknown>): Promise<void> => {
    await untilIdle(() => cpuSecondsOf(processes));
    const startMs = performance.now();
    const waitsMs = await paced(clerk, ['other/'], 200, run());
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
    console.log(`${title}: ${seconds} s; the longest put takes ${percentile(waitsMs, 1)?.toFixed(0)} ms`);
  };
  await report('no du', () => sleep(3000));
  // The leader, at which the puts arrive, is one of them.
  for (const endpoint of endpoints)
    await report(`du at ${endpoint}`, () =>
      outputOf(workspace.spawn(process.execPath, [programIn(ownCheckout), 'du', '--endpoints', endpoint])),
    );
  await clerk.close();
}

/** Alternates between a cluster in which one replica archives, and one in which none does. */
async function archive(): Promise<void> {
  const ratios = new Map([256, 4096].map((valueBytes) => [valueBytes, new Array<number>()]));
  for (let round = 0; round < rounds; round += 1) {
    const flags = [`--backup-dir=${join(workspace.directory, 'backups')}`, '--backup-archive'];
    const clusters = [
      await synod(workspace, 'on', ownCheckout, flags).start(join(workspace.directory, 'on')),
      await synod(workspace, 'off').start(join(workspace.directory, 'off')),
    ];
    await runSlices(workspace, clusters, { workload: 'put', prefix: 'warm/', slices: 4, count: 4000 });
    for (const [valueBytes, found] of ratios) {
      const count = valueBytes === 256 ? 4000 : 1000;
      const load = { prefix: `${valueBytes}/`, slices: 8, count, valueBytes };
      const measured = await runSlices(workspace, clusters, { ...load, workload: 'put' });
      const [on = NaN, off = NaN] = measured.map(({ operations, seconds }) => operations / seconds);
      found.push(on / off);
    }
    workspace.close();
    workspace = new Workspace(tmpdir());
  }
  for (const [valueBytes, found] of ratios)
    console.log(
      `puts of ${valueBytes} bytes per second, archive / none: ${median(found).toFixed(2)} (${found.map((ratio) => ratio.toFixed(2)).join(', ')})`,
    );
}

const parts: Record<string, () => Promise<void>> = { du, archive };

process.on('exit', () => workspace.close());
for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(parts)) {
  workspace = new Workspace(tmpdir());
  const run = parts[name];
  if (run === undefined) throw new RangeError(`the parts are ${Object.keys(parts).join(', ')}`);
  await run();
  workspace.close();
}
