/**
 * `make bench`. Alternating slices of load cancel the drift of the machine, but not the luck of a process, such as the code
 * that V8 has optimized. The benchmark therefore repeats the rows in rounds, each with new clusters.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { cpus, totalmem } from 'node:os';
import { join } from 'node:path';
import { pauseAfterKill } from './load/pause.js';
import { runSlices } from './load/slices.js';
import { parseOptions } from './options.js';
import { reportOf, withReport, type Results } from './report.js';
import { measureSyncMs } from './systems/disk.js';
import { etcd } from './systems/etcd.js';
import { installKubernetes, withApiServer } from './systems/kubernetes.js';
import { goProgram, ownCheckout, run } from './systems/programs.js';
import { programIn, synod } from './systems/synod.js';
import type { System } from './systems/system.js';
import { peakMemoryDuring } from './systems/usage.js';
import { Workspace } from './systems/workspace.js';
import { preload, selectSeries, type Row, type Series } from './workloads.js';

type Subject = System & Results;

const options = parseOptions(process.argv.slice(2));
const workspace = new Workspace(options.dataDir);
const certificates = join(workspace.directory, 'tls');

/** How long each row took when it last ran. */
const rowSeconds = new Map<Row, number>();

/** Each row runs once, however long that takes. */
function hasTimeFor(row: Row): boolean {
  const seconds = rowSeconds.get(row);
  return seconds === undefined || process.uptime() + seconds < options.seconds;
}

/** Returns false if the time ran out. */
async function runSeries(
  subjects: readonly Subject[],
  { hasTls, roundTripMs, rows }: Series,
): Promise<boolean> {
  if (!rows.slice(0, 1).every(hasTimeFor)) return false;
  const directory = mkdtempSync(join(workspace.directory, 'data-'));
  const clusters = await Promise.all(
    subjects.map((subject) =>
      subject.start(join(directory, subject.name), hasTls ? certificates : undefined, roundTripMs),
    ),
  );
  const firstPreloaded = rows.find(({ isCold }) => isCold !== true);
  for (const row of rows) {
    if (!hasTimeFor(row)) return false;
    const beganSeconds = process.uptime();
    console.error(`${beganSeconds.toFixed(0).padStart(4)} s  ${row.name}`);
    if (row === firstPreloaded) await runSlices(workspace, clusters, preload);
    const targets =
      row.load.workload === 'kubernetes'
        ? await Promise.all(clusters.map((cluster) => withApiServer(workspace, cluster)))
        : clusters;
    const running = runSlices(workspace, targets, row.load);
    const peaks = await Promise.all(clusters.map(({ processes }) => peakMemoryDuring(running, processes)));
    for (const [index, measured] of (await running).entries()) {
      const samples = subjects[index]?.samples;
      const peak = peaks[index];
      if (peak !== undefined) samples?.set(row, [...(samples.get(row) ?? []), { ...measured, ...peak }]);
    }
    rowSeconds.set(row, process.uptime() - beganSeconds);
  }
  // The failover follows the idle seconds, when no work of an earlier row is left.
  if (rows.at(-1)?.load.workload === 'idle') {
    const pausesMs = await Promise.all(clusters.map(pauseAfterKill));
    for (const [index, pauseMs] of pausesMs.entries()) subjects[index]?.pausesMs.push(pauseMs);
  }
  await workspace.stopAll();
  rmSync(directory, { recursive: true });
  return true;
}

async function runRounds(subjects: readonly Subject[]): Promise<void> {
  for (let round = 1; selectSeries(options.only, round).length > 0; round += 1) {
    // The first slice of a row also warms up the client, so the systems take turns in getting it.
    const order = round % 2 === 1 ? subjects : subjects.toReversed();
    for (const series of selectSeries(options.only, round)) if (!(await runSeries(order, series))) return;
  }
}

const describeMachine = (): string =>
  `${cpus().length} CPUs (${cpus()[0]?.model.trim() ?? 'unknown model'}) and ${(totalmem() / 2 ** 30).toFixed(0)} GiB of memory, ` +
  `and writes and syncs 4 KiB in ${measureSyncMs(workspace.directory).toFixed(2)} ms`;

async function main(): Promise<void> {
  const { baseline, only, page } = options;
  const subjectOf = (system: System): Subject => ({ ...system, samples: new Map(), pausesMs: [] });
  const own = subjectOf(synod(workspace));
  const other = subjectOf(
    baseline === undefined ? etcd(workspace, goProgram('etcd')) : synod(workspace, 'baseline', baseline),
  );
  const versions = [own, other].map(({ name, version }) => `${name} ${version}`);
  if (only.includes('kubernetes')) versions.push(installKubernetes());
  run(process.execPath, [programIn(ownCheckout), 'certs', certificates]);
  const machine = describeMachine();
  await runRounds([own, other]);
  await workspace.stopAll();
  const report =
    `${reportOf(own, other)}\n\nMeasured on ${new Date().toISOString().slice(0, 10)} in ${process.uptime().toFixed(0)} s, ` +
    `with ${versions.join(', ')} and Node.js ${process.version}.\nThe machine has ${machine}.`;
  console.log(`\n${report}`);
  if (page !== undefined) writeFileSync(page, withReport(readFileSync(page, 'utf8'), report));
}

workspace.closeAtExit();
try {
  await main();
} catch (error) {
  console.error(`\n${error instanceof Error ? error.message : String(error)}`);
  process.exit(1);
}
