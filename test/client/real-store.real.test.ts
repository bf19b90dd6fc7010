import { expect } from 'chai';
import { Clerk, ClerkError } from '../../src/index.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { rejection } from '../support/rejection.js';
import { hangLimitMs } from '../support/run-settings.js';

/** Long enough that no call is retried on a slow machine. */
const longTimeoutMs = hangLimitMs;
/** For tests in which a replica does not answer. */
const shortTimeoutMs = 1000;

const tagOf = (index: number): string => `<${index}>`;

/** Expects each of `count` tags exactly once and no other text. */
const expectEachOnce = (value: string, count: number): void => {
  const tags = value.match(/<\d+>/g) ?? [];
  expect(tags.join(''), 'nothing but tags').to.equal(value);
  expect(new Set(tags)).to.deep.equal(new Set(Array.from({ length: count }, (_, index) => tagOf(index))));
  expect(tags).to.have.length(count);
};

const withCluster = async (
  {
    attemptTimeoutMs,
    ...options
  }: Parameters<typeof startLocalCluster>[1] & { readonly attemptTimeoutMs: number },
  body: (cluster: LocalCluster, clerk: Clerk) => Promise<void>,
): Promise<void> => {
  const cluster = await startLocalCluster(3, options);
  const clerk = new Clerk({ endpoints: cluster.endpoints, attemptTimeoutMs });
  try {
    await body(cluster, clerk);
  } finally {
    await clerk.close();
    await cluster.close();
  }
};

const manyAppends = async (clerk: Clerk, key: string, count: number): Promise<void> => {
  await Promise.all(Array.from({ length: count }, (_, index) => clerk.append(key, tagOf(index))));
};

describe('a clerk with real replicas', () => {
  it('accepts more concurrent writes than its sequence window', async () => {
    const count = defaultSessionParameters.sequenceWindow + 200;
    await withCluster({ attemptTimeoutMs: longTimeoutMs }, async (_cluster, clerk) => {
      const reads = Array.from({ length: 100 }, () => clerk.get('another'));
      await manyAppends(clerk, 'k', count);
      expect(new Set(await Promise.all(reads))).to.deep.equal(new Set(['']));
      expectEachOnce(await clerk.get('k'), count);
    });
  });

  it('opens another session when its own was evicted, without executing a write twice', async () => {
    const sessionParameters = { ...defaultSessionParameters, sessionLimit: 2 };
    await withCluster(
      // This engine has no elections, after which a clerk would open a session twice.
      { engine: 'paxos', sessionParameters, attemptTimeoutMs: longTimeoutMs },
      async ({ endpoints, replicas }, clerk) => {
        let count = 0;
        // Each new session changes the next id.
        const nextIds = new Set<number>();
        const noteNextId = () => nextIds.add(replicas[0]!.status().nextClientId);
        for (let round = 0; round < 3; round += 1) {
          await clerk.append('k', tagOf(count));
          noteNextId();
          count += 1;
          const others = Array.from(
            { length: 2 },
            () => new Clerk({ endpoints, attemptTimeoutMs: longTimeoutMs }),
          );
          for (const other of others) await other.put('other', 'v').then(noteNextId);
          await Promise.all([count, count + 1, count + 2].map((index) => clerk.append('k', tagOf(index))));
          count += 3;
          await Promise.all(others.map((other) => other.close()));
        }
        // Reads at the first replica, whose status follows.
        const reader = new Clerk({ endpoints: endpoints.slice(0, 1), attemptTimeoutMs: longTimeoutMs });
        expectEachOnce(await reader.get('k'), count);
        await reader.close();
        const opened = noteNextId().size;
        expect(opened, '2 other clerks and this one in each round').to.equal(1 + 3 * 3);
        expect(replicas[0]!.status().openSessions).to.equal(1);
      },
    );
  });

  it('completes all writes while the reply limit of its session is reached', async () => {
    const sessionParameters = { ...defaultSessionParameters, sessionRepliesLimitBytes: 1000 };
    await withCluster({ sessionParameters, attemptTimeoutMs: longTimeoutMs }, async (_cluster, clerk) => {
      await manyAppends(clerk, 'k', 60);
      expectEachOnce(await clerk.get('k'), 60);
    });
  });

  it('fails over to another replica during writes', async () => {
    await withCluster({ attemptTimeoutMs: shortTimeoutMs }, async ({ replicas }, clerk) => {
      await clerk.append('k', tagOf(0));
      const writes = Array.from({ length: 200 }, async (_, index) => {
        await new Promise((resolve) => setTimeout(resolve, index));
        await clerk.append('k', tagOf(1 + index));
      });
      await new Promise((resolve) => setTimeout(resolve, 60));
      await replicas[0]!.close();
      await Promise.all(writes);
      expectEachOnce(await clerk.get('k'), 201);
    });
  });

  it('reports an unknown outcome and the failure of each replica without a majority', async () => {
    await withCluster({ attemptTimeoutMs: shortTimeoutMs }, async ({ replicas, endpoints }, clerk) => {
      await clerk.put('k', 'v');
      await replicas[1]!.close();
      await replicas[2]!.close();
      const error = await rejection(clerk.append('k', 'w', { timeoutMs: 2500 }), ClerkError);
      expect(error).to.include({ kind: 'timed-out', outcome: 'unknown' });
      expect(error.failures.map(({ endpoint }) => endpoint)).to.have.members([...endpoints]);
      for (const endpoint of endpoints) expect(error.message).to.include(endpoint);
      const abort = new AbortController();
      const read = clerk.get('k', { signal: abort.signal });
      setTimeout(() => abort.abort(), 20);
      expect(await rejection(read, ClerkError)).to.have.property('kind', 'aborted');
    });
  });

  it('reports a call as not executed if all replicas are down', async () => {
    await withCluster({ attemptTimeoutMs: shortTimeoutMs }, async ({ replicas }) => {
      await Promise.all(replicas.map((replica) => replica.close()));
      const clerk = new Clerk({ endpoints: replicas.map(({ address }) => address) });
      const error = await rejection(clerk.put('k', 'v', { timeoutMs: 300 }), ClerkError);
      expect(error, 'its session was never opened').to.include({
        kind: 'timed-out',
        outcome: 'not-executed',
      });
      await clerk.close();
    });
  });

  it('requires at least one valid endpoint', () => {
    expect(() => new Clerk({ endpoints: [] })).to.throw(RangeError, 'at least one endpoint');
    expect(() => new Clerk({ endpoints: ['nowhere'] })).to.throw(RangeError, 'nowhere');
  });
});
