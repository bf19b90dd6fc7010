import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  KVService,
  WatchCreateRequest,
  WatchService,
  type RangeRequest,
  type WatchRequest,
  type WatchResponse,
} from '../../../gen/etcdserverpb/rpc.js';
import { KVServiceService as texts } from '../../../gen/synod/kv/v1/kv.js';
import { ShardServiceService as shards } from '../../../gen/synod/shard/v1/shard.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { EtcdClient, failure, put, range } from '../../api/etcd/etcd-client.js';
import { unreadCalls } from '../../api/shards/unread-calls.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt } from '../../support/users.js';
import { killCommands, RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const numbers = (length: number) => Array.from({ length }, (_, index) => index);
const value = 'v'.repeat(1_000_000);
/** Group 2 has `t/b/`. */
const largeKey = (index: number) => `t/b/large/${100 + index}`;
const spreadLarge = range('t/a/', largeKey(30));

const watchOf = (key: string, end: string, startRevision = 0n): WatchRequest => ({
  requestUnion: {
    $case: 'createRequest',
    value: {
      ...WatchCreateRequest.decode(Buffer.alloc(0)),
      key: Buffer.from(key),
      rangeEnd: Buffer.from(end),
      startRevision,
    },
  },
});

describe('reads of other groups, at replicas with a heap of 256 MiB', function () {
  this.timeout(3 * hangLimitMs);
  let directory: TemporaryDirectory;
  let addresses: string[];
  let replicas: RunningCommand[];
  let clients: EtcdClient[];
  let peaksMiB: number[];
  let sampler: NodeJS.Timeout;
  const lengthOf = async (request: RangeRequest, at = 0) => (await clients[at]!.range(request)).kvs.length;

  function anonymousMiB({ pid }: RunningCommand): number {
    try {
      return Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]) / 1024;
    } catch {
      return Infinity;
    }
  }

  function sample() {
    peaksMiB = replicas.map((replica, index) => Math.max(peaksMiB[index] ?? 0, anonymousMiB(replica)));
    // As the limit of a container would.
    for (const [index, replica] of replicas.entries()) if (peaksMiB[index]! > 512) replica.kill('SIGKILL');
  }

  async function start() {
    replicas = addresses.map((address, index) => {
      const identity = [
        '--id',
        '1',
        '--peers',
        `1=${peerAddressOf(address)}`,
        '--cluster-id',
        `group-${index}`,
      ];
      const flags = ['--data-dir', join(directory.path, `${index}`), '--keep-history'];
      return new RunningCommand(['serve', ...identity, ...flags], {
        NODE_OPTIONS: '--max-old-space-size=256',
      });
    });
    for (const replica of replicas) await replica.printed('stdout', /\n/);
    clients = addresses.map((address) => new EtcdClient(address, {}, hangLimitMs));
    for (const client of clients)
      await until('it serves', hangLimitMs, () => client.range(range('t/b/none')).catch(() => undefined));
  }

  async function stop() {
    for (const client of clients) client.close();
    await killCommands();
  }

  before(async () => {
    directory = await temporaryDirectory();
    addresses = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    await start();
    const call = callAt(addresses[0]!);
    await call(shards.allow, { prefix: Buffer.from('t/'), depth: 1 });
    await call(shards.join, { peerAddresses: [peerAddressOf(addresses[1]!)] });
    for (const [index, prefix] of ['t/', 't/b/'].entries()) {
      await call(shards.move, { prefix: Buffer.from(prefix), action: { $case: 'group', value: index + 1 } });
      await until(
        'the keys have moved',
        hangLimitMs,
        async () =>
          (await call(shards.query, {})).shards.every(
            ({ group, target, isMoving }) => group === target && !isMoving,
          ) || undefined,
      );
    }
    for (const index of numbers(30)) await clients[0]!.put(put(`t/a/${index}`, value));
    for (const index of numbers(300)) await clients[1]!.put(put(largeKey(index), value));
    await stop();
  });
  after(async () => {
    await stop();
    await directory.remove();
  });
  beforeEach(async () => {
    await start();
    peaksMiB = [];
    sampler = setInterval(sample, 50);
  });
  afterEach(async () => {
    clearInterval(sampler);
    await stop();
  });

  it('pass on a list of 300 MB', async () => {
    expect(await lengthOf(range('t/b/large/', 't/b/large0'))).to.equal(300);
  });

  it('reject a larger list over both groups', async () => {
    expect(await failure(lengthOf(range('t/', 't0')))).to.match(/^RESOURCE_EXHAUSTED.*list with a limit/);
  });

  it('serve concurrent lists just below the limit, in both directions', async () => {
    const lengths = await Promise.all(numbers(10).map((index) => lengthOf(spreadLarge, index % 2)));
    expect(new Set(lengths)).to.deep.equal(new Set([60]));
  });

  it('pass one long value on to 700 watches', async () => {
    const counts = { created: 0, events: 0 };
    let broken: Error | undefined;
    const stream = clients[0]!.watch().on('error', (error: Error) => (broken = error));
    stream.on('data', ({ created, events }: WatchResponse) => {
      counts.created += Number(created);
      counts.events += events.length;
    });
    // The 700 MB take about a minute of CPU time, so the limit for a hang applies to each part.
    async function untilAll(name: keyof typeof counts) {
      for (let count = 100; count <= 700; count += 100)
        await until(
          `${count} ${name}`,
          hangLimitMs,
          () => broken !== undefined || counts[name] >= count || undefined,
        );
    }
    for (const _ of numbers(700)) stream.write(watchOf(largeKey(0), ''));
    await untilAll('created');
    await clients[1]!.put(put(largeKey(0), value));
    await untilAll('events');
    expect([broken, counts]).to.deep.equal([undefined, { created: 700, events: 700 }]);
    stream.cancel();
  });

  const unread = {
    'watches of the past': () =>
      unreadCalls(addresses[0]!, WatchService.watch, watchOf('t/', 't0', 1n), 200, 100),
    'lists over both groups': () => unreadCalls(addresses[0]!, KVService.range, spreadLarge, 100),
    gets: () => unreadCalls(addresses[0]!, KVService.range, range(largeKey(0)), 400),
    'gets of KVService': () => unreadCalls(addresses[0]!, texts.get, { key: largeKey(0) }, 400),
  };
  for (const [name, open] of Object.entries(unread))
    it(`outlast clients that never read their ${name}`, async () => {
      const connections = numbers(3).map(open);
      await Promise.race(connections.map(({ begun }) => begun));
      await sleep(5000);
      for (const connection of connections) connection.close();
      expect(await lengthOf(spreadLarge)).to.equal(60);
      expect(await lengthOf(range(largeKey(0)))).to.equal(1);
    });
});
