/** Node.js optimizes a replica's code for minutes, so the rows with a rate are repeated in passes on the same clusters. */
import { join } from 'node:path';
import { runSlices, type Load } from '../load/slices.js';
import type { Sample } from '../report.js';
import { withApiServer } from '../systems/kubernetes.js';
import type { Cluster } from '../systems/system.js';
import { meanMemoryDuring, peakMemoryDuring, type Memory } from '../systems/usage.js';
import type { Workspace } from '../systems/workspace.js';
import { preloadOf, type Row, type Series } from '../workloads.js';
import { note, type Run } from './run.js';

const leastPasses = 3;

async function samplesOf(
  workspace: Workspace,
  clusters: readonly Cluster[],
  load: Load,
  memoryDuring: typeof peakMemoryDuring,
): Promise<Sample[]> {
  const targets =
    load.workload === 'kubernetes'
      ? await Promise.all(clusters.map((cluster) => withApiServer(workspace, cluster)))
      : clusters;
  const running = runSlices(workspace, targets, load);
  const memories: Memory[] = await Promise.all(
    clusters.map(({ processes }) => memoryDuring(running, processes)),
  );
  return (await running).map((measured, index) => {
    const memory = memories[index];
    if (memory === undefined) throw new RangeError('more results than clusters');
    return { ...measured, ...memory };
  });
}

/** A store would return memory while it waits for its turn, so all get this load at the same time. */
async function sustainedSamples(
  workspace: Workspace,
  clusters: readonly Cluster[],
  load: Load,
  warmUpSlices: number,
): Promise<Sample[]> {
  const samples = clusters.map(async (cluster) => {
    await runSlices(workspace, [cluster], { ...load, slices: warmUpSlices });
    return await samplesOf(workspace, [cluster], load, meanMemoryDuring);
  });
  return (await Promise.all(samples)).flat();
}

export async function measureSeries(run: Run, { hasTls, roundTripMs, engine, rows }: Series): Promise<void> {
  const { workspace, subjects, directory } = run;
  const certificates = hasTls ? run.certificates : undefined;
  const clusters = await Promise.all(
    subjects.map((subject) =>
      subject.start(join(directory, subject.name), { certificates, roundTripMs, engine }),
    ),
  );

  const measure = async (row: Row, load: Load): Promise<void> => {
    const samples =
      row.warmUpSlices === undefined
        ? await samplesOf(workspace, clusters, load, peakMemoryDuring)
        : await sustainedSamples(workspace, clusters, load, row.warmUpSlices);
    for (const [index, sample] of samples.entries()) {
      const results = subjects[index]?.samples;
      results?.set(row, [...(results.get(row) ?? []), sample]);
    }
    const rates = samples.map(({ operations, seconds }) => (operations / seconds).toFixed(0));
    note(`${row.name}: ${rates.join(' / ')} per second`);
  };

  for (const row of rows.filter(({ stage }) => stage === 'new')) await measure(row, row.load);
  if (rows.every(({ stage }) => stage === 'new')) return;
  await runSlices(workspace, clusters, preloadOf(run.scale));
  for (const row of rows.filter(({ stage }) => stage === 'preloaded')) await measure(row, row.load);

  const repeated = rows.filter(({ stage }) => stage === 'passes');
  if (repeated.length === 0) return;
  const endSeconds = process.uptime() + run.seconds;
  for (let pass = 1; pass <= leastPasses || process.uptime() < endSeconds; pass += 1) {
    note(`pass ${pass}`);
    // Each pass has keys of its own, so that all do the same work.
    for (const row of repeated)
      await measure(row, { ...row.load, prefix: `/${pass}${row.load.prefix ?? ''}` });
  }
}
