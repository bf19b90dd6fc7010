import { expect } from 'chai';
import { CallError } from '../../../src/rpc/call-error.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { KvpaxosCluster } from '../../correctness/scenarios/kvpaxos/cluster.js';
import { ownStream } from '../../correctness/scenarios/random-choices.js';
import { seed } from '../../correctness/scenarios/report.js';
import { RawClient } from '../../support/raw-client.js';
import { hangLimitMs } from '../../support/run-settings.js';

const serverCount = 3;
const writersPerServer = 4;
const writesPerWriter = 15;
/** Some callers cancel before or while their write is replicated. */
const impatientMs = 4;
const patientMs = 5000;

const occurrences = (text: string, part: string): number => text.split(part).length - 1;

describe('writes without a session', () => {
  it('run at most once per attempt, and exactly once if answered, despite message loss and contention', async () => {
    console.log(`    seed ${seed}`);
    const random = seededRandom(seed);
    await KvpaxosCluster.with({ serverCount, random }, async (cluster) => {
      cluster.faults.setAllUnreliable(true);
      const clients = cluster.servers.map((server) => new RawClient(cluster.endpoint(server)));
      const attempted = new Map<string, 'answered' | 'failed'>();
      const writer = async (client: RawClient, name: string): Promise<void> => {
        const own = ownStream(random);
        for (let write = 0; write < writesPerWriter; write += 1) {
          const tag = `<${name}.${write}>`;
          const timeoutMs = own.below(3) === 0 ? impatientMs : patientMs;
          const attempt = client.append({ key: 'k', value: tag, session: undefined }, { timeoutMs });
          const outcome = await attempt.then(
            () => 'answered' as const,
            (error: unknown) => {
              expect(error).to.be.instanceOf(CallError);
              return 'failed' as const;
            },
          );
          attempted.set(tag, outcome);
        }
      };
      const writers = clients.flatMap((client, server) =>
        Array.from({ length: writersPerServer }, (_, index) => writer(client, `${server}.${index}`)),
      );
      await Promise.all(writers);
      cluster.faults.setAllUnreliable(false);
      const value = await cluster.withClerk([], (clerk) => clerk.get('k'));
      for (const client of clients) client.close();

      const outcomes = [...attempted.values()];
      expect(outcomes.filter((outcome) => outcome === 'answered').length).to.be.above(40);
      expect(outcomes.filter((outcome) => outcome === 'failed').length).to.be.above(20);
      let ranUnanswered = 0;
      for (const [tag, outcome] of attempted) {
        const times = occurrences(value, tag);
        if (outcome === 'answered') expect(times, `${tag}, which was answered`).to.equal(1);
        else expect(times, `${tag}, which was not answered`).to.be.at.most(1);
        if (outcome === 'failed') ranUnanswered += times;
      }
      expect(ranUnanswered, 'some writes ran but their responses were lost').to.be.above(0);
    });
  });

  it('continue after the session of their server has ended', async () => {
    const sessionParameters = {
      sessionLimit: 2,
      repliesLimitBytes: 1_000_000,
      sessionRepliesLimitBytes: 100_000,
      sequenceWindow: 64,
    };
    await KvpaxosCluster.with(
      { serverCount, random: seededRandom(1), replicaOptions: { sessionParameters } },
      async (cluster) => {
        const client = new RawClient(cluster.endpoint(0));
        const options = { timeoutMs: hangLimitMs };
        let expected = '';
        // Each new session changes the next id.
        const nextIds = new Set<number>();
        for (let round = 0; round < 3; round += 1) {
          await client.append({ key: 'k', value: `${round}`, session: undefined }, options);
          expected += String(round);
          nextIds.add(cluster.replica(0).status().nextClientId);
          // Clients evict their own sessions first, so the other servers must fill the table.
          for (const server of [1, 2]) {
            const other = new RawClient(cluster.endpoint(server));
            await other.put({ key: 'other', value: '', session: undefined }, options);
            other.close();
            nextIds.add(cluster.replica(server).status().nextClientId);
          }
        }
        const { value } = await client.get({ key: 'k' }, options);
        client.close();
        expect(value).to.equal(expected);
        expect(nextIds.size, 'each server opened one session per round').to.equal(9);
      },
    );
  });
});
