/** Features that ask for much of the data. */
import {
  KVService,
  LeaseService,
  MaintenanceService,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  WatchService,
  type RangeRequest,
} from '../../../../gen/etcdserverpb/rpc.js';
import { SnapshotServiceService } from '../../../../gen/synod/snapshot/v1/snapshot.js';
import { compareNumber, range, txn } from '../../../api/etcd/etcd-client.js';
import { valuesOf } from '../../../external/differential/requests.js';
import { heads } from '../../../correctness/scenarios/random-choices.js';
import type { Call, Connection } from '../connection.js';
import { dataPrefix } from '../data.js';
import { around, bytesOf, counts, endOf, isOneIn, pick, times } from '../draws.js';
import type { Feature, Load } from '../load.js';
import { watchOfData } from './watches.js';

function drawList({ data, random }: Load, revision: bigint): RangeRequest {
  const [key, end] = isOneIn(random, 3)
    ? [dataPrefix, endOf(dataPrefix)]
    : data.rangeOf(pick(random, data.spans(around(random, counts))));
  const order = {
    sortOrder: pick(random, valuesOf(SortOrder)),
    sortTarget: pick(random, valuesOf(SortTarget)),
  };
  return range(key, end, {
    ...(heads(random) ? order : {}),
    limit: isOneIn(random, 3) ? BigInt(around(random, counts)) : 0n,
    revision: heads(random) ? revision : 0n,
    keysOnly: isOneIn(random, 4),
    serializable: heads(random),
    minModRevision: isOneIn(random, 6) ? revision / 2n : 0n,
  });
}

type Reader = (connection: Connection) => Call;

function listReaders(load: Load, revision: bigint): Record<string, Reader> {
  const list = drawList(load, revision);
  const compare = { ...compareNumber('', 'version', '>', 0), key: list.key, rangeEnd: list.rangeEnd };
  const transaction = txn(
    [compare],
    times(load.scaled(pick(load.random, [1, 2, 127])), () => ({ $case: 'requestRange', value: list })),
  );
  return {
    Range: (connection) => connection.send(KVService.range, list),
    RangeStream: (connection) => connection.send(KVService.rangeStream, list),
    Txn: (connection) => connection.send(KVService.txn, transaction),
  };
}

/** Many equal lists at one replica, whose clients give up after a while. */
const lists: Feature = async (load) => {
  const revision = await load.revision();
  await load.repeat(async () => {
    const [name, read] = pick(load.random, Object.entries(listReaders(load, revision)));
    const count = load.scaled(pick(load.random, [1, 8, 64]));
    const replica = load.anyReplica();
    const connection = replica.connect();
    load.verdict.note(`${count} calls of ${name} at ${replica.name}`);
    await Promise.all(times(count, () => read(connection).drainFor(load.stage.durationMs / 4)));
    connection.close();
  });
};

/** Clients that ask for long responses and read nothing. Later they read on, cancel or vanish. */
const stalledClients: Feature = async (load) => {
  const { random, data } = load;
  const revision = await load.revision();
  await load.repeat(async () => {
    const watch = watchOfData({
      startRevision: pick(random, [0n, 1n, revision]),
      prevKv: heads(random),
      fragment: heads(random),
    });
    const readers: Record<string, Reader> = {
      ...listReaders(load, revision),
      'Range of one key': (connection) => connection.send(KVService.range, range(data.key(0))),
      Watch: (connection) => connection.send(WatchService.watch, watch),
      Snapshot: (connection) => connection.send(MaintenanceService.snapshot, {}),
      Save: (connection) => connection.send(SnapshotServiceService.save, {}),
      LeaseTimeToLive: (connection) => connection.send(LeaseService.leaseTimeToLive, { ID: 1n, keys: true }),
    };
    const [name, read] = pick(random, Object.entries(readers));
    const replica = load.anyReplica();
    const connections = times(pick(random, [1, 4, 16]), () => replica.connect());
    const callsEach = load.scaled(pick(random, [1, 4, 32]));
    load.verdict.note(
      `${connections.length} connections with ${callsEach} unread calls of ${name} at ${replica.name}`,
    );
    const calls = connections.flatMap((connection) => times(callsEach, () => read(connection)));
    await load.pause(0.1, 0.4);
    if (heads(random)) await Promise.all(calls.map((call) => call.drainFor(load.stage.durationMs / 10)));
    for (const connection of connections) connection.close();
  });
};

/** Lists and watches as JSON, half of which are not read. */
const gateway: Feature = (load) =>
  load.repeat(async () => {
    const { random } = load;
    const keys = {
      key: bytesOf(dataPrefix).toString('base64'),
      range_end: bytesOf(endOf(dataPrefix)).toString('base64'),
    };
    const { path, request } = pick(random, [
      { path: 'kv/range', request: { ...keys, limit: heads(random) ? 0 : around(random, counts) } },
      { path: 'watch', request: { create_request: { ...keys, prev_kv: true, fragment: heads(random) } } },
    ]);
    const { address, name } = load.anyReplica();
    const count = pick(random, [1, 4, 16]);
    const limitMs = Math.ceil(load.stage.durationMs / 3);
    load.verdict.note(`${count} calls of /v3/${path} at ${name}`);
    const calls = times(count, async (index) => {
      const response = await fetch(`http://${address}/v3/${path}`, {
        method: 'POST',
        body: JSON.stringify(request),
        signal: AbortSignal.timeout(limitMs),
      });
      if (index % 2 === 1) await load.verdict.sleep(limitMs);
      await response.body?.pipeTo(new WritableStream());
    });
    await Promise.allSettled(calls);
  });

export const readers = { lists, 'stalled-clients': stalledClients, gateway } satisfies Record<
  string,
  Feature
>;
