/** Features that write beside the data. */
import { KVService, LeaseService } from '../../../../gen/etcdserverpb/rpc.js';
import { KVServiceService } from '../../../../gen/synod/kv/v1/kv.js';
import { LockService } from '../../../../gen/v3lockpb/v3lock.js';
import { requestIdKey } from '../../../../src/rpc/metadata.js';
import { ampleMemory } from '../../../../src/runtime/memory-plan.js';
import { defaultSessionParameters, valueLimitBytes } from '../../../../src/state/limits.js';
import { put } from '../../../api/etcd/etcd-client.js';
import { heads } from '../../../correctness/scenarios/random-choices.js';
import { attempt } from '../connection.js';
import {
  around,
  bytesOf,
  counts,
  fillers,
  keyStarts,
  longLengths,
  mebibyte,
  pick,
  shortLengths,
  times,
} from '../draws.js';
import type { Feature } from '../load.js';
import { freeSpace } from '../space.js';

/** Keys of one repeated character, below the prefixes that a replica interprets. */
const oddKeys: Feature = (load) => {
  const keys = [shortLengths, longLengths.slice(0, 2)].flatMap((lengths) =>
    keyStarts.flatMap((start) =>
      fillers.map((filler) => start.padEnd(load.scaled(around(load.random, lengths)), filler)),
    ),
  );
  return load.repeat(async () => {
    await load.each(keys, 4, (key) => load.send(KVService.put, put(key, '')));
    await load.pause(0.2, 0.4);
  });
};

/** More puts of one size at once than a replica lets wait. With request ids, it also records their responses. */
const bursts: Feature = (load) =>
  load.repeat(async () => {
    const { random } = load;
    const value = Buffer.alloc(around(random, heads(random) ? shortLengths : longLengths), 'v');
    const count = load.scaled(Math.min(4096, (1.5 * ampleMemory.bytesFor('waitingRequests')) / value.length));
    const keyCount = pick(random, [1, count]);
    const prevKv = heads(random);
    const id = heads(random) ? random.hex(16) : undefined;
    const replica = load.anyReplica();
    const connections = times(pick(random, [1, 8]), () => replica.connect());
    load.verdict.note(
      `${count} puts of ${value.length} bytes at ${replica.name}; prev_kv ${prevKv}, request ids ${id !== undefined}`,
    );
    const calls = times(count, (index) =>
      pick(random, connections).send(
        KVService.put,
        put(`burst/${index % keyCount}`, '', { value, prevKv }),
        id === undefined ? {} : { [requestIdKey]: `${id}-${index}` },
      ),
    );
    await Promise.all(calls.map((call) => call.drain()));
    for (const connection of connections) connection.close();
  });

/** Sessions that never acknowledge their responses, each of which holds a previous value. */
const sessions: Feature = (load) =>
  load.repeat(async () => {
    const value = 'v'.repeat(around(load.random, [16_384, valueLimitBytes / 4, valueLimitBytes]));
    const writes = load.scaled(defaultSessionParameters.sessionRepliesLimitBytes / value.length + 1);
    load.verdict.note(`sessions with ${writes} responses of ${value.length} bytes`);
    const clients = times(16, async (client) => {
      const key = `session/${client}`;
      const opened = await attempt(load.nextConnection().call(KVServiceService.openSession, {}));
      if (opened === undefined) return;
      for (let sequence = 1; sequence <= writes && !load.stage.isOver; sequence += 1) {
        await load.send(KVService.put, put(key, value));
        await load.send(KVServiceService.putHash, {
          key,
          value: '',
          session: { clientId: opened.clientId, sequence, acknowledgedThrough: 0 },
        });
      }
    });
    await Promise.all(clients);
  });

/** Many clients wait for a few locks, until their leases expire together or their connection vanishes. */
const locks: Feature = (load) =>
  load.repeat(async () => {
    const count = load.scaled(around(load.random, counts.slice(0, -1)));
    const names = pick(load.random, [1, 16, count]);
    const connection = load.anyReplica().connect();
    load.verdict.note(`${count} clients wait for ${names} locks`);
    const leases = await Promise.all(
      times(count, () => attempt(connection.call(LeaseService.leaseGrant, { ID: 0n, TTL: 5n }))),
    );
    const calls = leases
      .filter((lease) => lease !== undefined)
      .map(({ ID }, index) =>
        connection.send(LockService.lock, { name: bytesOf(`lock/${index % names}`), lease: ID }).drain(),
      );
    await load.pause(0.1, 0.4);
    connection.close();
    await Promise.all(calls);
  });

/** Fills the quota, which is low in a seed with this feature, and frees it again. */
const quota: Feature = (load) =>
  load.repeat(async () => {
    const value = Buffer.alloc(mebibyte, 'v');
    await load.pause(0.05, 0.2);
    let count = 0;
    while (!load.stage.isOver && (await load.send(KVService.put, put(`filler/${count}`, '', { value }))))
      count += 1;
    load.verdict.note(`${count} MiB were added to fill the quota`);
    await load.pause(0.2, 0.4);
    await freeSpace(load);
  });

export const writers = { 'odd-keys': oddKeys, bursts, sessions, locks, quota } satisfies Record<
  string,
  Feature
>;
