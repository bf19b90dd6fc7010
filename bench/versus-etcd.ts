/**
 * `make bench`. Measures one part after the other, each on new clusters. A run is long, so a part that fails costs only its own
 * figures, and the page is written after each part.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { cpus, totalmem } from 'node:os';
import { join } from 'node:path';
import { parseOptions } from './options.js';
import { measureBulk } from './parts/bulk.js';
import { measureCommands } from './parts/command.js';
import { measureEngineFailover } from './parts/engine-failover.js';
import { measureFailover } from './parts/failover.js';
import { measureQuiet } from './parts/quiet.js';
import { note, type Run } from './parts/run.js';
import { measureSeries } from './parts/series.js';
import { measureSickMembers } from './parts/sick-member.js';
import { measureVolumes } from './parts/volumes.js';
import { noResults, reportOf, withReport } from './report.js';
import { measureSyncMs } from './systems/disk.js';
import { etcd } from './systems/etcd.js';
import { installKubernetes } from './systems/kubernetes.js';
import { goProgram, ownCheckout, run } from './systems/programs.js';
import { programIn, synod, synodWithTrails } from './systems/synod.js';
import { withGoClient } from './systems/system.js';
import { Workspace } from './systems/workspace.js';
import { selectSeries } from './workloads.js';

interface Part {
  readonly name: string;
  readonly measure: (run: Run) => Promise<void>;
}

const { baseline, only, page, scale, seconds, dataDir, trail, goClient } = parseOptions(
  process.argv.slice(2),
);
const workspace = new Workspace(dataDir);

const parts: readonly Part[] = [
  ...selectSeries(only, scale).map((series) => ({
    name: series.rows.map(({ name }) => name).join(),
    measure: (run: Run) => measureSeries(run, series),
  })),
  ...[
    { name: 'quiet', measure: measureQuiet },
    { name: 'failover', measure: measureFailover },
    { name: 'engine-failover', measure: measureEngineFailover },
    { name: 'sick-member', measure: measureSickMembers },
    { name: 'volumes', measure: measureVolumes },
    { name: 'bulk', measure: measureBulk },
    { name: 'command', measure: measureCommands },
  ].filter(({ name }) => only.includes(name)),
];

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

const describeMachine = (): string =>
  `${cpus().length} CPUs (${cpus()[0]?.model.trim() ?? 'unknown model'}) and ${(totalmem() / 2 ** 30).toFixed(0)} GiB of memory, ` +
  `and writes and syncs 4 KiB in ${measureSyncMs(workspace.directory).toFixed(2)} ms`;

/** Returns whether all parts have succeeded. */
async function main(): Promise<boolean> {
  const ownSystem = trail ? synodWithTrails(workspace) : synod(workspace);
  const otherSystem =
    baseline === undefined ? etcd(workspace, goProgram('etcd')) : synod(workspace, 'baseline', baseline);
  const own = { ...(goClient ? withGoClient(ownSystem) : ownSystem), ...noResults() };
  const other = { ...otherSystem, ...noResults() };
  const versions = [`${own.name} ${own.version}`, `${other.name} ${other.version}`];
  if (only.includes('kubernetes')) versions.push(installKubernetes());
  const certificates = join(workspace.directory, 'tls');
  run(process.execPath, [programIn(ownCheckout), 'certs', certificates]);
  const machine = describeMachine();
  const unfinished = new Set(parts.map(({ name }) => name));

  const report = (): string =>
    [
      reportOf(own, other),
      ...(scale < 1 ? [`All sizes were scaled by ${scale}.`] : []),
      ...(unfinished.size > 0 ? [`Not finished: \`--only ${[...unfinished].join()}\``] : []),
      `Measured on ${new Date().toISOString().slice(0, 10)} in ${process.uptime().toFixed(0)} s, ` +
        `with ${versions.join(', ')} and Node.js ${process.version}.\nThe machine has ${machine}.`,
    ].join('\n\n');
  process.once('exit', () => console.log(`\n${report()}`));

  for (const { name, measure } of parts) {
    const directory = mkdtempSync(join(workspace.directory, 'data-'));
    try {
      await measure({ workspace, subjects: [own, other], directory, certificates, scale, seconds });
      unfinished.delete(name);
    } catch (error) {
      note(`failed: ${messageOf(error)}`);
    }
    await workspace.stopAll();
    rmSync(directory, { recursive: true });
    if (page !== undefined) writeFileSync(page, withReport(readFileSync(page, 'utf8'), report()));
  }
  return unfinished.size === 0;
}

workspace.closeAtExit();
try {
  // A failed part can leave clients that still retry.
  if (!(await main())) process.exit(1);
} catch (error) {
  console.error(`\n${messageOf(error)}`);
  process.exit(1);
}
