import { expect } from 'chai';
import { Clerk } from '../../../../src/index.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { ProcessCluster } from '../durability/process-cluster.js';
import { disturbedMs, scenario, timeoutMs } from '../report.js';
import { longElectionTimeoutMs } from './election-timeout.js';

const suite = 'omnipaxos';
/** The full run takes ten minutes: `SYNOD_STEADY_SECONDS=600`. */
const seconds = Number(process.env['SYNOD_STEADY_SECONDS'] ?? disturbedMs(15_000) / 1000);
const clerkCount = 16;
/** Calls of each clerk, however slow the machine is. */
const leastCalls = 8;
const keyCount = 1000;
const valueBytes = 256;
/** test/sim/timing/ expects a steady leader at the default election timeout. */
const options = { engine: 'omnipaxos', electionTimeoutMs: longElectionTimeoutMs } as const;

interface ServerStatus {
  readonly ballot: string;
  readonly lateHeartbeats: number;
  readonly longestStallMs: number;
}

async function statuses(cluster: ProcessCluster): Promise<ServerStatus[]> {
  return Promise.all(
    cluster.ids.map((id) =>
      until(
        `replica ${id} reports its leader`,
        hangLimitMs,
        async () => (await cluster.endpoint(id).status())?.leader,
      ),
    ),
  );
}

/** Writes and reads without pauses. Returns the number of calls. */
async function fullSpeed(endpoints: readonly string[], number: number, endMs: number): Promise<number> {
  const clerk = new Clerk({ endpoints, timeoutMs: Infinity });
  const value = '.'.repeat(valueBytes);
  let calls = 0;
  try {
    for (; performance.now() < endMs || calls < leastCalls; calls += 1) {
      const key = `key-${(number * 61 + calls) % keyCount}`;
      if (calls % 4 === 3) await clerk.get(key);
      else await clerk.put(key, value);
    }
    return calls;
  } finally {
    await clerk.close();
  }
}

describe('omnipaxos', () => {
  scenario(suite, 'Steady leader under load', timeoutMs + seconds * 1000, ({ observe }) =>
    ProcessCluster.with({ replicaCount: 5, options }, async (cluster) => {
      observe(cluster);
      const firstBallot = await until('all replicas follow one leader', hangLimitMs, async () => {
        const [ballot, other] = new Set((await statuses(cluster)).map((status) => status.ballot));
        return other === undefined && ballot !== '' ? ballot : undefined;
      });
      const endMs = performance.now() + seconds * 1000;
      const endpoints = cluster.ids.map((id) => cluster.address(id));
      const calls = await Promise.all(
        Array.from({ length: clerkCount }, (_, number) => fullSpeed(endpoints, number, endMs)),
      );
      cluster.operationCount = calls.reduce((sum, each) => sum + each, 0);
      const found = await statuses(cluster);
      const late = found.map(({ lateHeartbeats }) => lateHeartbeats);
      const stalls = found.map(({ longestStallMs }) => longestStallMs);
      console.log(
        `    ${(cluster.operationCount / seconds).toFixed(0)} calls a second for ${seconds} s; ` +
          `heartbeats late: ${late.join(', ')}; longest stalls: ${stalls.join(', ')} ms`,
      );
      // The leader still has the ballot of the first election.
      expect(new Set(found.map(({ ballot }) => ballot))).to.deep.equal(new Set([firstBallot]));
    }),
  );
});
