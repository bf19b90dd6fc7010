import { expect } from 'chai';
import { Clerk } from '../../../src/index.js';
import { chainedHash } from '../../support/reference-fnv.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands } from './command.js';
import { freeDevCluster } from './dev-cluster.js';

const clerkCount = 16;
const callsPerClerk = 188;
/** Statistics of one client. */
interface Progress {
  callCount: number;
}

describe('A cluster with a replica killed under load', () => {
  afterEach(killCommands);

  for (const victim of [1, 2, 3]) {
    it(`loses no request: replica ${victim}`, async () => {
      const { addresses, replicas } = await freeDevCluster();
      const progress = Array.from({ length: clerkCount }, () => ({ callCount: 0 }));
      const callCount = () => progress.reduce((sum, { callCount }) => sum + callCount, 0);
      const chains = progress.map((own, index) => writeChain(`key-${index}`, rotated(addresses, index), own));
      const half = (clerkCount * callsPerClerk) / 2;
      const killed = until('half of the calls', hangLimitMs, () =>
        callCount() >= half ? true : undefined,
      ).then(() => {
        process.kill(replicas[victim - 1]!.pid, 'SIGKILL');
        return callCount();
      });
      await Promise.all([...chains, killed]);
      expect(callCount()).to.be.at.least(3000);
      expect(await killed).to.be.below(callCount() - clerkCount);
    });
  }
});

/** Starts each client at another endpoint, so that every replica gets requests. */
const rotated = (endpoints: readonly string[], index: number): string[] => {
  const first = index % endpoints.length;
  return [...endpoints.slice(first), ...endpoints.slice(0, first)];
};

/** Sends sequential PutHash requests on one key, and checks every response. */
async function writeChain(key: string, endpoints: readonly string[], progress: Progress): Promise<void> {
  const clerk = new Clerk({ endpoints });
  try {
    let expected = '';
    for (let call = 0; call < callsPerClerk; call += 1) {
      const previous = await clerk.putHash(key, `value-${call}`, { timeoutMs: hangLimitMs });
      progress.callCount += 1;
      expect(previous, `${key}, call ${call}`).to.equal(expected);
      expected = chainedHash(previous, `value-${call}`);
    }
    expect(await clerk.get(key)).to.equal(expected);
  } finally {
    await clerk.close();
  }
}
