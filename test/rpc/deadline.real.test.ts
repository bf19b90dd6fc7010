import { expect } from 'chai';
import { startLocalCluster } from '../support/local-cluster.js';
import { RawClient } from '../support/raw-client.js';

describe('A call with a very long timeout', () => {
  it('gets its response, also beyond what the header grpc-timeout can express', async () => {
    const cluster = await startLocalCluster(1);
    const client = new RawClient(cluster.endpoints[0]!);
    try {
      for (const timeoutMs of [2 ** 31, 2 ** 40, Number.MAX_SAFE_INTEGER])
        expect((await client.get({ key: 'key' }, { timeoutMs })).found).to.equal(false);
    } finally {
      client.close();
      await cluster.close();
    }
  });
});
