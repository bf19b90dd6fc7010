/** Fills all pools of one replica at once. Their sizes follow from the heap, so a short seed fills them too. */
import { request, type ClientRequest } from 'node:http';
import {
  KVService,
  LeaseService,
  MaintenanceService,
  RangeRequest_SortOrder as SortOrder,
  WatchService,
} from '../../../../gen/etcdserverpb/rpc.js';
import { SnapshotServiceService } from '../../../../gen/synod/snapshot/v1/snapshot.js';
import { callBytes } from '../../../../src/grpc-server/stream.js';
import { MemoryPlan } from '../../../../src/runtime/memory-plan.js';
import { put, puts, range, txn } from '../../../api/etcd/etcd-client.js';
import type { Call, Connection } from '../connection.js';
import { dataPrefix } from '../data.js';
import { bytesOf, endOf, heapBytes, mebibyte, times } from '../draws.js';
import type { Feature, Load } from '../load.js';
import type { Replica } from '../replica.js';
import { watchOfData } from './watches.js';

const plan = new MemoryPlan(heapBytes);
const value = Buffer.alloc(mebibyte, 'v');
const longKey = 'pools/long';
/** A sorted list of these keys holds more than 4 MiB, and a page more than 128 KiB. Neither response fits into the window of a stream. */
const listed = { prefix: 'pools/listed/', keyBytes: 1000, valueBytes: 3000, batches: 32, batchKeys: 128 };
const sorted = { sortOrder: SortOrder.DESCEND };

/** How many items of this size exceed a pool by half. */
const countFor = (name: Parameters<MemoryPlan['bytesFor']>[0], itemBytes: number): number =>
  Math.ceil((1.5 * plan.bytesFor(name)) / itemBytes);

async function writeKeys(load: Load): Promise<void> {
  await load.send(KVService.put, put(longKey, '', { value }));
  for (let batch = 0; batch < listed.batches; batch += 1) {
    const keys = times(listed.batchKeys, (at) => `${listed.prefix}${batch}/${at}`.padEnd(listed.keyBytes));
    const operations = keys.map((key) => puts(key, 'v'.repeat(listed.valueBytes)));
    await load.send(KVService.txn, txn([], operations));
  }
}

/** The clients of one round. */
class Crowd {
  readonly #connections: Connection[] = [];
  readonly #exchanges: ClientRequest[] = [];

  constructor(private readonly replica: Replica) {}

  /** Spreads calls over new connections, because one connection cannot fill a pool. */
  call(connectionCount: number, callCount: number, start: (connection: Connection) => Call): Call[] {
    return times(connectionCount, () => {
      const connection = this.replica.connect();
      this.#connections.push(connection);
      return times(Math.ceil(callCount / connectionCount), () => start(connection));
    }).flat();
  }

  /** Begins a request to the gateway whose response is never read. */
  post(path: string): ClientRequest {
    const exchange = request(`http://${this.replica.address}/v3/${path}`, { method: 'POST', agent: false });
    exchange.on('error', () => undefined);
    exchange.on('response', (response) => response.on('error', () => undefined));
    this.#exchanges.push(exchange);
    return exchange;
  }

  leave(): void {
    for (const connection of this.#connections) connection.close();
    for (const exchange of this.#exchanges) exchange.destroy();
  }
}

/** These pools stay full until the clients leave. */
function stall(crowd: Crowd, { data }: Load): void {
  const list = range(listed.prefix, endOf(listed.prefix), sorted);
  crowd.call(8, countFor('largeRequests', 4 * mebibyte), (to) => to.send(KVService.range, list));
  const page = range(`${listed.prefix}0/`, endOf(`${listed.prefix}0/`), sorted);
  crowd.call(96, countFor('pages', 128 * 1024), (to) => to.send(KVService.range, page));
  // A quarter of each value fits into the window of its stream.
  crowd.call(16, countFor('unreadResponses', 0.75 * mebibyte), (to) =>
    to.send(KVService.range, range(longKey)),
  );
  crowd.call(4, countFor('incompleteRequests', mebibyte), (to) =>
    to.open(KVService.put.path).write(value, 1),
  );
  const watch = watchOfData({ key: bytesOf('pools/idle'), rangeEnd: bytesOf('') });
  crowd.call(2, countFor('openCalls', callBytes), (to) => to.send(WatchService.watch, watch));
  crowd.call(2, 4, (to) => to.send(MaintenanceService.snapshot, {}));
  crowd.call(2, 4, (to) => to.send(SnapshotServiceService.save, {}));

  // With two groups, these fill the pools for shards.
  for (const keyCount of [Math.ceil(data.keyCount / 256), Math.ceil(data.keyCount / 16)])
    for (const [key, end] of [
      [dataPrefix, endOf(dataPrefix)],
      ...data.units.map((unit) => [unit, endOf(unit)]),
    ])
      crowd.call(2, 16, (to) => to.send(KVService.range, range(key!, end, { limit: BigInt(keyCount) })));

  const key = bytesOf(longKey).toString('base64');
  times(countFor('gatewayRequests', mebibyte), () =>
    crowd.post('kv/put').write(`{"value":"${value.toString()}`),
  );
  // An event has two values in base64.
  times(countFor('gatewayResponses', (8 / 3) * mebibyte), () =>
    crowd.post('watch').write(JSON.stringify({ create_request: { key, prev_kv: true } })),
  );
}

/** These pools drain, so each burst fills them again. The puts also give the watches of the gateway their events. */
function burst(crowd: Crowd): Call[] {
  const long = put(longKey, '', { value, prevKv: true });
  const renewal = LeaseService.leaseKeepAlive.requestSerialize({ ID: -1n });
  return [
    ...crowd.call(8, countFor('longRequests', mebibyte), (to) => to.send(KVService.put, long)),
    ...crowd.call(4, 2000, (to) => to.send(KVService.put, put('pools/short', 'v'.repeat(900)))),
    ...crowd.call(2, 2, (to) => {
      const call = to.open(LeaseService.leaseKeepAlive.path);
      times(countFor('waitingRenewals', 2048), () => call.write(renewal));
      return call.end();
    }),
  ];
}

export const pools: Feature = async (load) => {
  await writeKeys(load);
  await load.repeat(async () => {
    const replica = load.anyReplica();
    const crowd = new Crowd(replica);
    load.verdict.note(`filling all pools of ${replica.name}`);
    stall(crowd, load);
    for (let count = 0; count < 3; count += 1) {
      await load.pause(0.05, 0.1);
      await Promise.all(burst(crowd).map((call) => call.drain()));
    }
    crowd.leave();
  });
};
