import { expect } from 'chai';
import { Clerk } from '../../../src/client/clerk.js';
import { runClient } from '../../support/run-client.js';
import { flaggedCluster } from './flagged-cluster.js';

const keyCount = 200_000;
const keysPerTransaction = 100;
const writerCount = 8;

describe('a quota for a large prefix in a state file', function () {
  this.timeout(600_000);

  it('is counted between other writes, and follows a deferred deletion', async () => {
    const cluster = await flaggedCluster([]);
    const clerk = new Clerk({ endpoints: cluster.addresses, timeoutMs: 60_000 });
    const synod = async (line: string) =>
      (await runClient([...line.split(' '), '--endpoints', cluster.addresses.join()])).stdout;
    try {
      await cluster.start([1, 2, 3], ['--state-memory-bytes', '16MiB']);
      let writtenKeys = 0;
      const nextPut = () => ({ put: `large/${writtenKeys++}`, value: 'x' });
      const fill = async () => {
        while (writtenKeys < keyCount)
          await clerk.transaction({ then: Array.from({ length: keysPerTransaction }, nextPut) });
      };
      await Promise.all(Array.from({ length: writerCount }, fill));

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
