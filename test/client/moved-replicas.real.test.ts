import { expect } from 'chai';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk, startReplica, type RunningReplica } from '../../src/index.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { untilAllServe } from '../support/all-serve.js';
import { freePorts } from '../support/free-ports.js';
import { longTtlSeconds, withRenewals } from '../support/renewals.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

describe('a clerk whose replicas move to other addresses, one after the other', () => {
  let directory: TemporaryDirectory;
  let endpoints: readonly string[];
  let replicas: RunningReplica[];
  let clerk: Clerk;

  const start = (id: number, listen: string) =>
    startReplica({
      ...{ id, listen, dataDirectory: join(directory.path, String(id)) },
      peers: endpoints
        .slice(0, 3)
        .map((address, index) => ({ id: index + 1, address: peerAddressOf(address) })),
    });

  /** Moves a replica to the first address that no replica has had. */
  const move = async (id: number): Promise<void> => {
    await replicas[id - 1]!.close();
    replicas[id - 1] = await start(id, endpoints[id + 2]!);
    await untilAllServe(replicas);
  };

  beforeEach(async () => {
    directory = await temporaryDirectory();
    endpoints = (await freePorts(6)).map((port) => `127.0.0.1:${port}`);
    replicas = await Promise.all([1, 2, 3].map((id) => start(id, endpoints[id - 1]!)));
    await untilAllServe(replicas);
  });
  afterEach(async () => {
    await clerk.close();
    await Promise.all(replicas.map((replica) => replica.close()));
    await directory.remove();
  });

  it('goes on without a failed call if it was given one of the earlier addresses', async () => {
    clerk = new Clerk({ endpoints: [endpoints[2]!], timeoutMs: hangLimitMs });
    const end = new AbortController();
    let expected = '';
    const writes = (async () => {
      for (let count = 0; !end.signal.aborted; count += 1) {
        await clerk.append('k', `${count} `);
        expected += `${count} `;
      }
    })();
    for (const id of [1, 2, 3]) await move(id);
    end.abort();
    await writes;
    expect(await clerk.get('k')).to.equal(expected);
  });

  it('goes on with a watch and a lock', () =>
    withRenewals(1, async (renew) => {
      clerk = new Clerk({ endpoints: endpoints.slice(0, 3), timeoutMs: hangLimitMs });
      const lock = await clerk.lock('lock', { ttlSeconds: longTtlSeconds });
      const seen: string[] = [];
      const changes = await clerk.watch('k');
      const watched = (async () => {
        for await (const change of changes) if (change.kind === 'put') seen.push(change.entry.value);
      })();
      for (const id of [1, 2]) await move(id);
      // No call shows the change.
      await sleep(2500);
      await move(3);
      await clerk.put('k', 'v');
      await until('the watch shows the change', hangLimitMs, () => seen.length > 0 || undefined);
      expect(seen).to.deep.equal(['v']);
      await renew();
      expect(lock.lost.aborted).to.equal(false);
      await clerk.close();
      await watched;
    }));
});
