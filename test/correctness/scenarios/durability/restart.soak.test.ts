import { expect } from 'chai';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { onOneEngine } from './engines.js';
import { putAll } from './pipeline-load.js';
import { ProcessCluster } from './process-cluster.js';
import { diskUsageBytes, mebibytes, processorSeconds, residentBytes } from './resource-usage.js';
import { isFullRun } from './rounds.js';

const keyCount = isFullRun ? 1_000_000 : 50_000;
const value = 'v'.repeat(100);

const entries = function* () {
  for (let key = 0; key < keyCount; key += 1) yield { key: `key-${String(key).padStart(12, '0')}`, value };
};

describe('durability', () => {
  onOneEngine('Restart with many keys', ({ engine, observe }) =>
    ProcessCluster.with({ options: { engine } }, async (cluster) => {
      observe(cluster);
      const loadedAtMs = performance.now();
      const writer = async () => cluster.address((await cluster.writers())[0] ?? 1);
      await putAll({ writer, entries: entries(), frameOperations: 256, frames: 4 });
      cluster.operationCount += keyCount;
      const loadSeconds = (performance.now() - loadedAtMs) / 1000;
      const before = await cluster.waitForSameState();
      const [id] = cluster.ids as [number];
      const bytesBefore = residentBytes(cluster.replica(id).pid);
      const disk = await diskUsageBytes(cluster.dataDirectory(id));
      await cluster.kill(id);
      const startedAtMs = performance.now();
      const replica = cluster.start(id);
      await until('the replica serves', hangLimitMs, async () =>
        (await cluster.endpoint(id).isServing()) ? true : undefined,
      );
      const seconds = (performance.now() - startedAtMs) / 1000;
      const processor = processorSeconds(replica.pid);
      const bytesAfter = residentBytes(replica.pid);
      console.log(
        `    ${keyCount} keys: put in ${loadSeconds.toFixed(1)} s, ${mebibytes(disk)} on disk; serves ${seconds.toFixed(2)} s ` +
          `after its start (${processor.toFixed(2)} s of processor time) with ${mebibytes(bytesAfter)}, ` +
          `${mebibytes(bytesBefore)} before`,
      );
      const after = await cluster.waitForSameState();
      expect(after.keys).to.equal(keyCount);
      expect(after).to.deep.equal(before);
    }),
  );
});
