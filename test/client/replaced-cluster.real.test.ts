import { expect } from 'chai';
import { join } from 'node:path';
import { Clerk, ClerkError, startReplica, type RunningReplica } from '../../src/index.js';
import { peerAddressOf, peerPortOffset } from '../../src/server/addresses.js';
import { restoreSnapshot } from '../../src/backup/restore/restore.js';
import { saveSnapshot } from '../../src/backup/save.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';
import { untilAllServe } from '../support/all-serve.js';
import { freePorts } from '../support/free-ports.js';
import { rejection } from '../support/rejection.js';
import { hangLimitMs } from '../support/run-settings.js';

describe('a clerk that outlives its cluster', () => {
  const open = new Set<{ close(): Promise<void> }>();
  afterEach(async () => {
    for (const each of open) await each.close();
    open.clear();
  });

  /** A cluster of one replica in memory. */
  const start = async (port: number, clusterId?: string): Promise<RunningReplica> => {
    const replica = await startReplica({
      id: 1,
      peers: [{ id: 1, address: `127.0.0.1:${port + peerPortOffset}` }],
      listen: `127.0.0.1:${port}`,
      ...(clusterId !== undefined && { clusterId }),
    });
    open.add(replica);
    await untilAllServe([replica]);
    return replica;
  };
  const stop = async (replica: RunningReplica): Promise<void> => {
    open.delete(replica);
    await replica.close();
  };
  const newClerk = (endpoints: readonly string[]): Clerk => {
    const clerk = new Clerk({ endpoints });
    open.add(clerk);
    return clerk;
  };

  for (const [what, firstId, secondId] of [
    ['the same id', undefined, undefined],
    ['another id', 'red', 'blue'],
  ] as const) {
    it(`writes to its successor at the same address with ${what}`, async () => {
      const [port = 0] = await freePorts(1);
      const first = await start(port, firstId);
      const [clerk, other] = [1, 2].map(() => newClerk([first.address])) as [Clerk, Clerk];
      await clerk.put('k', 'before');
      await stop(first);
      await start(port, secondId);
      for (const value of ['1', '2']) await other.put('k', value);
      await clerk.put('k', 'after');
      expect(await other.get('k')).to.equal('after');
    });
  }

  it('loses no later write when its cluster is restored from a backup', async () => {
    const directory = await temporaryDirectory();
    const ports = await freePorts(3);
    const endpoints = ports.map((port) => `127.0.0.1:${port}`);
    const peers = endpoints.map((endpoint, index) => ({ id: index + 1, address: peerAddressOf(endpoint) }));
    const startAll = async (generation: string) => {
      const replicas = endpoints.map((listen, index) => {
        const id = index + 1;
        return startReplica({
          id,
          peers,
          listen,
          dataDirectory: join(directory.path, `${generation}-${id}`),
        });
      });
      for (const replica of await Promise.all(replicas)) open.add(replica);
      await untilAllServe(await Promise.all(replicas));
      return Promise.all(replicas);
    };
    const replicas = await startAll('first');
    await newClerk(endpoints).append('k', 'a');
    const path = join(directory.path, 'backup');
    await saveSnapshot({ endpoints, path, timeoutMs: hangLimitMs, signal: new AbortController().signal });
    const older = newClerk(endpoints);
    await older.append('k', 'lost');
    for (const replica of replicas) await stop(replica);
    for (const { id } of peers) {
      const dataDirectory = join(directory.path, `second-${id}`);
      await restoreSnapshot({ path, dataDirectory, id, peers, engine: 'paxos' });
    }
    await startAll('second');
    // The session of the newer clerk must not have the id that the older one received after the backup.
    const newer = newClerk(endpoints);
    for (const text of ['b', 'c']) await newer.append('k', text);
    await older.append('k', 'd');
    expect(await newer.get('k')).to.equal('abcd');
    await directory.remove();
  });

  it('does not use another cluster among its endpoints', async () => {
    const [port = 0, otherPort = 0] = await freePorts(2);
    const [red, blue] = [await start(port, 'red'), await start(otherPort, 'blue')];
    const clerk = newClerk([red.address, blue.address]);
    await clerk.put('k', 'v');
    await stop(red);
    const error = await rejection(clerk.get('k', { timeoutMs: 2000 }), ClerkError);
    expect(error.message).to.include(
      `${blue.address}: this replica belongs to cluster blue, but the client uses cluster red`,
    );
  });
});
