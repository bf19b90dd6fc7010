import { expect } from 'chai';
import { StoreLoad, type StoreLoadOptions, type StoreLoadResult } from '../../../src/check/versioned/load.js';
import type { Change } from '../../../src/client/store/requests.js';
import { Clerk } from '../../../src/index.js';
import { realClock } from '../../../src/nodejs/clock.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

type LoadClerk = StoreLoadOptions['clerks'][number];

async function* without(changes: AsyncIterable<Change>, lost: number): AsyncGenerator<Change> {
  let count = 0;
  for await (const change of changes) {
    count += 1;
    if (count !== lost) yield change;
  }
}

describe('transactions and watches on a running cluster', () => {
  let cluster: LocalCluster;
  let clerks: Clerk[];

  beforeEach(async () => {
    cluster = await startLocalCluster(3);
    clerks = cluster.endpoints.map((first) => new Clerk({ endpoints: [first, ...cluster.endpoints] }));
  });
  afterEach(async () => {
    await Promise.all(clerks.map((clerk) => clerk.close()));
    await cluster.close();
  });

  const run = async (loadClerks: readonly LoadClerk[], during: () => unknown): Promise<StoreLoadResult> => {
    let responseCount = 0;
    const counted = (clerk: LoadClerk): LoadClerk => ({
      transaction: (...call) => clerk.transaction(...call).finally(() => (responseCount += 1)),
      watch: (...call) => clerk.watch(...call),
    });
    const moreResponses = async (): Promise<void> => {
      const target = responseCount + 100;
      await until('100 responses', hangLimitMs, () => responseCount >= target || undefined);
    };
    const load = new StoreLoad({
      ...{ clerks: loadClerks.map(counted), keyPrefix: 'check/', ratePerSecond: 200, timeoutMs: hangLimitMs },
      ...{ newRandom: () => seededRandom(1), clock: realClock },
    });
    const ended = new AbortController();
    const result = load.run(ended.signal);
    await moreResponses();
    await during();
    await moreResponses();
    ended.abort();
    return (await result)!;
  };

  it('are correct while a replica stops, and leave no keys', async () => {
    const { transactions, changes, ...verdict } = await run(clerks, () => cluster.replicas[0]!.close());
    expect(verdict).to.deep.equal({ violation: undefined, isComplete: true });
    expect(transactions).to.be.above(100);
    expect(changes).to.be.above(20);
    const left = clerks[1]!.list({ prefix: 'check/' });
    expect((await left.next()).done).to.equal(true);
  });

  it('are refused if a watch loses a change', async () => {
    const [first, ...others] = clerks as [Clerk, ...Clerk[]];
    const forgetful: LoadClerk = {
      transaction: (...call) => first.transaction(...call),
      watch: async (...call) => without(await first.watch(...call), 5),
    };
    const { violation } = await run([forgetful, ...others], () => undefined);
    expect(violation).to.match(/^a watch receives every change once and in order: client 0 watched from/);
  });
});
