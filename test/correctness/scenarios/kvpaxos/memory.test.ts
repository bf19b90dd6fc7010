import { expect } from 'chai';
import type { Random } from '../../../../src/runtime/random.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { settledHeapBytes } from '../heap.js';
import { scenario, timeoutMs } from '../report.js';
import { expectValue, KvpaxosCluster } from './cluster.js';

const suite = 'kvpaxos';
const serverCount = 3;
const passes = 2;
const keys = 10;
const valueBytes = 1_000_000;
/** Twice the size of the current values: one for each key at each server. */
const allowedGrowthBytes = serverCount * keys * valueBytes * 2;

/** The store of the lab keeps no replaced values. */
const replicaOptions = { historyLimitBytes: 2 ** 20 };

/** Characters with the codes 1 to 100, as in the lab suite. */
const randomValue = (random: Random): string => {
  const bytes = Buffer.alloc(valueBytes);
  for (let index = 0; index < valueBytes; index += 1) bytes[index] = 1 + random.below(100);
  return bytes.toString('latin1');
};

describe('kvpaxos', () => {
  scenario(suite, 'server frees Paxos log memory', timeoutMs, ({ random, observe }) =>
    KvpaxosCluster.with({ serverCount, random, replicaOptions }, async (cluster) => {
      observe(cluster);
      const all = cluster.clerk();
      const each = cluster.clerkForEach();
      await all.put('a', 'aa');
      await expectValue(all, 'a', 'aa');
      const emptyBytes = await settledHeapBytes();

      for (let pass = 0; pass < passes; pass += 1) {
        for (let key = 0; key < keys; key += 1) {
          const value = randomValue(random);
          await all.put(String(key), value);
          // expectValue would print both values of 1 MB on a failure.
          const read = await each[key % serverCount]!.get(String(key));
          expect(read === value, `key ${key} holds what was put`).to.equal(true);
        }
      }
      // The headers of these calls exchange the truncation watermarks.
      for (let pass = 0; pass < passes; pass += 1) {
        for (const clerk of each) {
          await clerk.put('a', 'aa');
          await expectValue(clerk, 'a', 'aa');
        }
      }
      const grownBytes = await until('the servers free the log', hangLimitMs, async () => {
        const bytes = (await settledHeapBytes()) - emptyBytes;
        return bytes <= allowedGrowthBytes ? bytes : undefined;
      });
      console.log(`  grew by ${(grownBytes / 1e6).toFixed(1)} MB`);
      expect(grownBytes, 'the servers hold the values').to.be.at.least(allowedGrowthBytes / 4);
    }),
  );
});
