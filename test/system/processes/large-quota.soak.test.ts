import { expect } from 'chai';
import { Clerk } from '../../../src/client/clerk.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { flaggedCluster } from './flagged-cluster.js';

const keyCount = 200_000;
const keysPerTransaction = 100;
const writerCount = 8;

describe('a quota for a large prefix in a state file', () => {
  it('is counted between other writes, and follows a deferred deletion', async () => {
    const cluster = await flaggedCluster(['--state-memory-bytes', '16MiB'], {}, 1);
    const clerk = new Clerk({ endpoints: cluster.addresses, timeoutMs: hangLimitMs });
    const synod = async (line: string) =>
      (await runClient([...line.split(' '), '--endpoints', cluster.addresses.join()])).stdout;
    try {
      await cluster.start();
      let writtenKeys = 0;
      const nextPut = () => ({ put: `large/${writtenKeys++}`, value: 'x' });
      const fill = async () => {
        while (writtenKeys < keyCount)
          await clerk.transaction({ then: Array.from({ length: keysPerTransaction }, nextPut) });
      };
      await Promise.all(Array.from({ length: writerCount }, fill));
      expect(cluster.logOf(1)).to.include('state-file-created');

      const counted = new AbortController();
      const counting = synod('quota set large/ --keys 1000000').finally(() => counted.abort());
      while (!counted.signal.aborted) await clerk.transaction({ then: [nextPut()] });
      await counting;
      expect(writtenKeys - keyCount, 'writes during the count').to.be.above(20);
      expect(await synod('quota list')).to.include(` ${writtenKeys} of 1000000`);
      await clerk.transaction({ then: [{ delete: { prefix: 'large/' } }] });
      expect(await synod('quota list')).to.match(/ 0 of 1000000 +0B/);
    } finally {
      await clerk.close();
      await cluster.close();
    }
  });
});
