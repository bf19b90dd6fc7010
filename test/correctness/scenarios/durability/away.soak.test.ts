import { expect } from 'chai';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { onOneEngine } from './engines.js';
import { putAll } from './pipeline-load.js';
import { ProcessCluster } from './process-cluster.js';
import type { TunedOptions } from './replica-settings.js';
import { diskUsageBytes, mebibytes, median, residentBytes } from './resource-usage.js';
import { isFullRun } from './rounds.js';

const keyCount = 1000;
const valueBytes = 256;
/** A history that is still growing would hide whether the log does. */
const historyLimitBytes = 2 ** 20;

interface Settings {
  readonly putCount: number;
  readonly framePuts: number;
  /** Frames in flight. Those that arrive together share a batch of the log. */
  readonly frames: number;
  /** Upper bound of the resource usage at the end, relative to the usage at half of the load. */
  readonly growthLimit: number;
  readonly options: TunedOptions;
}

/**
 * The full run uses the default limits. The short one has smaller logs, so that truncation is as frequent, and a higher
 * growth limit, because the heaps of young processes still grow.
 */
const settings: Settings = isFullRun
  ? { putCount: 200_000, framePuts: 16, frames: 2, growthLimit: 1.1, options: {} }
  : {
      putCount: 5600,
      framePuts: 4,
      // One after the other, so that there are enough slots for a checkpoint, at which the log is truncated.
      frames: 1,
      growthLimit: 1.5,
      options: { logLimitBytes: 256 * 1024, logLimitSlots: 500, segmentBytes: 256 * 1024 },
    };

/** Resource usage of the running replicas. */
interface Sample {
  readonly put: number;
  readonly residentBytes: number;
  readonly diskBytes: number;
}

const entries = function* (count: number) {
  for (let put = 0; put < count; put += 1) {
    yield { key: `key-${put % keyCount}`, value: `${put}`.padStart(valueBytes, '.') };
  }
};

const sampleOf = async (cluster: ProcessCluster, ids: readonly number[], put: number): Promise<Sample> => ({
  put,
  residentBytes: Math.max(...ids.map((id) => residentBytes(cluster.replica(id).pid))),
  diskBytes: Math.max(...(await Promise.all(ids.map((id) => diskUsageBytes(cluster.dataDirectory(id)))))),
});

/** Writes through the running replicas in equal parts, and takes 100 samples. */
async function load(cluster: ProcessCluster, ids: readonly number[]): Promise<readonly Sample[]> {
  const { putCount, framePuts, frames } = settings;
  const samples: Promise<Sample>[] = [];
  const writers = await cluster.writers();
  const answered = new Map<number, number>();
  await Promise.all(
    writers.map((id, part) =>
      putAll({
        writer: async () => cluster.address((await cluster.writers())[part] ?? id),
        entries: entries(putCount / writers.length),
        frameOperations: framePuts,
        frames,
        onProgress: (count) => {
          answered.set(id, count);
          const all = [...answered.values()].reduce((sum, each) => sum + each, 0);
          cluster.operationCount = all;
          if (all >= (samples.length + 1) * (putCount / 100)) samples.push(sampleOf(cluster, ids, all));
        },
      }),
    ),
  );
  return Promise.all(samples);
}

/** Growth from the middle of the load to its end, each measured as the median of 10 % of the samples. */
function growth(samples: readonly Sample[], of: (sample: Sample) => number, what: string): number {
  const { putCount } = settings;
  const near = (put: number) =>
    median(samples.filter((sample) => Math.abs(sample.put - put) <= putCount / 20).map(of));
  const [first, last] = [near(putCount / 2), near(0.95 * putCount)];
  console.log(
    `    ${what}: ${mebibytes(first)} at ${putCount / 2} puts, ${mebibytes(last)} at ${putCount}: ${(last / first).toFixed(3)} times`,
  );
  return last / first;
}

describe('durability', () => {
  onOneEngine('One replica stays away', ({ engine, observe }) =>
    ProcessCluster.with({ options: { ...settings.options, engine, historyLimitBytes } }, async (cluster) => {
      observe(cluster);
      const [stopped, ...running] = [...cluster.ids].reverse() as [number, ...number[]];
      await cluster.kill(stopped);
      const beganAtMs = performance.now();
      const samples = await load(cluster, running);
      const seconds = (performance.now() - beganAtMs) / 1000;
      console.log(`    ${settings.putCount} puts in ${seconds.toFixed(1)} s`);
      const memory = growth(samples, (sample) => sample.residentBytes, 'resident memory');
      const disk = growth(samples, (sample) => sample.diskBytes, 'disk');
      const returnedAtMs = performance.now();
      cluster.start(stopped);
      await cluster.waitUntilServing();
      await until('the restarted replica has installed a snapshot', hangLimitMs, () =>
        cluster.pointCounts().installed > 0 ? true : undefined,
      );
      const { keys, through } = await cluster.waitForSameState();
      console.log(
        `    caught up through slot ${through} ${((performance.now() - returnedAtMs) / 1000).toFixed(1)} s after its start`,
      );
      expect(keys).to.equal(keyCount);
      expect(memory, 'growth of memory').to.be.at.most(settings.growthLimit);
      expect(disk, 'growth of disk').to.be.at.most(settings.growthLimit);
    }),
  );
});
