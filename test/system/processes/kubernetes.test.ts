import { status, type ServiceError } from '@grpc/grpc-js';
import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import type { WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import { Event_EventType as EventType, type Event, type KeyValue } from '../../../gen/mvccpb/kv.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import {
  compareNumber,
  EtcdClient,
  put,
  puts,
  range,
  reads,
  removes,
  txn,
} from '../../api/etcd/etcd-client.js';
import { hangLimitMs, seed as seedOfRun } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, RunningCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';
import { freePorts } from '../../support/free-ports.js';

const resourceCount = 20;
const objectsPerResource = 50;
const objectBytes = 4096;
const writerCount = 8;
const roundsText = process.env['SYNOD_ROUNDS'] ?? '';
const killCount = roundsText === '' ? 3 : Number(roundsText);
const listLimit = 30n;
/** Without reports of progress, a watch without changes would go on from a revision that is compacted. */
const progressIntervalMs = 500;

/** The first key behind a prefix that ends with `/`. */
const endOf = (prefix: string): string => `${prefix.slice(0, -1)}0`;
const prefixOf = (resource: number): string => `/registry/resource-${resource}/`;

/** Calls one replica after the other until one answers. */
class Endpoints {
  #next = 0;

  constructor(private readonly clients: readonly EtcdClient[]) {}

  rotate(): EtcdClient {
    this.#next += 1;
    return this.clients[this.#next % this.clients.length]!;
  }

  /** Repeats reads and conditional writes, whose copies change nothing. */
  async call<Reply>(send: (client: EtcdClient) => Promise<Reply>): Promise<Reply> {
    for (let client = this.clients[this.#next % this.clients.length]!; ; client = this.rotate()) {
      try {
        return await send(client);
      } catch (error) {
        if ((error as ServiceError).code !== status.UNAVAILABLE) throw error;
        await sleep(20);
      }
    }
  }
}

/** The objects of one resource, kept up to date by a watch, as in an API server. */
class WatchCache {
  readonly objects = new Map<string, KeyValue>();
  /** All changes up to this revision are in `objects`. */
  revision = 0n;
  events = 0;
  /** What no correct store sends. */
  readonly problems: string[] = [];
  #isClosed = false;
  #progressRevision = 0n;

  constructor(
    private readonly endpoints: Endpoints,
    private readonly prefix: string,
  ) {}

  /** Lists in pages at one revision, and then watches from there. */
  async start(): Promise<void> {
    for (let key = this.prefix; ;) {
      const options = { limit: listLimit, revision: this.revision };
      const page = await this.endpoints.call((client) =>
        client.range(range(key, endOf(this.prefix), options)),
      );
      if (this.revision === 0n) this.revision = page.header!.revision;
      for (const object of page.kvs) this.objects.set(object.key.toString(), object);
      if (!page.more) break;
      key = `${page.kvs.at(-1)!.key.toString()}\0`;
    }
    this.#watch();
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Watches at the next endpoint, and goes on at another one when the stream ends. */
  #watch(): void {
    if (this.#isClosed) return;
    const stream = this.endpoints.rotate().watch();
    stream.on('error', () => undefined);
    stream.on('data', (response: WatchResponse) => {
      this.#receive(response);
      if (this.#isClosed) stream.cancel();
    });
    const askForProgress = setInterval(
      () => stream.write({ requestUnion: { $case: 'progressRequest', value: {} } }),
      progressIntervalMs,
    );
    stream.on('status', () => {
      clearInterval(askForProgress);
      setTimeout(() => this.#watch(), 50);
    });
    const value = {
      ...{ key: Buffer.from(this.prefix), rangeEnd: Buffer.from(endOf(this.prefix)) },
      ...{ startRevision: this.revision + 1n, progressNotify: true, filters: [], prevKv: true },
      ...{ watchId: 0n, fragment: false },
    };
    stream.write({ requestUnion: { $case: 'createRequest', value } });
  }

  #receive({ header, events, created, canceled, compactRevision, cancelReason }: WatchResponse): void {
    // Earlier events can follow the first response.
    if (created) return;
    if (canceled) this.problems.push(`cancelled at ${this.revision}: ${compactRevision} ${cancelReason}`);
    for (const event of events) this.#apply(event);
    const revision = header?.revision ?? 0n;
    if (revision > this.revision) this.revision = revision;
    if (events.length === 0) this.#progressRevision = revision;
  }

  #apply({ type, kv, prevKv }: Event): void {
    if (kv === undefined) throw new Error('an event has no key');
    const key = kv.key.toString();
    const before = this.objects.get(key);
    const isNext = kv.modRevision > this.#progressRevision && prevKv?.modRevision === before?.modRevision;
    const isExpected =
      type === EventType.DELETE ? before !== undefined : kv.version === (before?.version ?? 0n) + 1n;
    if (!isNext || !isExpected)
      this.problems.push(`${key} at ${kv.modRevision}, version ${kv.version}, after ${before?.modRevision}`);
    if (type === EventType.DELETE) this.objects.delete(key);
    else this.objects.set(key, kv);
    this.events += 1;
  }
}

/** Creates, updates and deletes objects under the condition that they have not changed since they were read. */
async function write(endpoints: Endpoints, seed: number, isOver: () => boolean): Promise<number> {
  const random = seededRandom(seed);
  let changes = 0;
  while (!isOver()) {
    const key = `${prefixOf(random.below(resourceCount))}${random.below(objectsPerResource)}`;
    const [object] = (await endpoints.call((client) => client.range(range(key)))).kvs;
    const value = String(changes).padEnd(objectBytes, 'o');
    const change = object !== undefined && random.below(4) === 0 ? removes(key) : puts(key, value);
    const condition = compareNumber(key, 'modRevision', '=', Number(object?.modRevision ?? 0));
    const { succeeded } = await endpoints.call((client) =>
      client.txn(txn([condition], [change], [reads(key)])),
    );
    if (succeeded) changes += 1;
  }
  return changes;
}

/** Compacts the history again and again, up to the revision that every watch has reached. */
class Compactor {
  count = 0;

  async run(endpoints: Endpoints, caches: readonly WatchCache[], isOver: () => boolean): Promise<void> {
    for (let compacted = 0n; !isOver();) {
      await sleep(progressIntervalMs);
      const revision = BigInt(Math.min(...caches.map((cache) => Number(cache.revision))));
      if (revision <= compacted) continue;
      await endpoints.call((client) => client.compact({ revision, physical: false })).catch(ignoreCompacted);
      compacted = revision;
      this.count += 1;
    }
  }
}

describe('a cluster used as by a Kubernetes API server', () => {
  let directory: TemporaryDirectory;
  let replicas: RunningCommand[];
  let startReplica: (index: number) => RunningCommand;
  let clients: readonly EtcdClient[];
  let caches: readonly WatchCache[] = [];
  /** Ends the load and the kills, also after a failure: they would disturb the next file of this process. */
  const over = new AbortController();
  const isOver = () => over.signal.aborted;

  before(async () => {
    directory = await temporaryDirectory();
    const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const peers = addresses.map((address, index) => `${index + 1}=${peerAddressOf(address)}`).join();
    startReplica = (index) => {
      const data = `${directory.path}/${index}`;
      const flags = [
        '--id',
        String(index + 1),
        '--peers',
        peers,
        '--data-dir',
        data,
        '--log-level',
        'silent',
      ];
      return new RunningCommand(['serve', ...flags]);
    };
    replicas = addresses.map((_, index) => startReplica(index));
    clients = addresses.map((address) => new EtcdClient(address));
    await untilAllServe();
  });
  after(async () => {
    over.abort();
    for (const cache of caches) cache.close();
    for (const client of clients) client.close();
    await killCommands();
    await directory.remove();
  });

  const untilAllServe = () =>
    until('all replicas serve', hangLimitMs, async () => {
      const answers = await Promise.allSettled(
        clients.map((client) => client.range(range('/registry/health'))),
      );
      return answers.every(({ status: outcome }) => outcome === 'fulfilled') ? true : undefined;
    });

  const compactor = new Compactor();
  const killInTurn = async () => {
    for (let kill = 0; kill < killCount; kill += 1) {
      const before = compactor.count;
      await until(
        'the watches advance, and a compaction follows',
        hangLimitMs,
        () => compactor.count > before || undefined,
      );
      const victim = replicas[kill % 3]!;
      victim.kill('SIGKILL');
      await victim.exited;
      if (isOver()) return;
      replicas[kill % 3] = startReplica(kill % 3);
      await untilAllServe();
    }
  };

  it(`sends every event to ${resourceCount} watches, while replicas are killed and the history is compacted`, async () => {
    const endpoints = new Endpoints(clients);
    const { version } = await clients[0]!.status({});
    expect(version).to.match(/^3\.([6-9]|\d\d)\./);
    for (let resource = 0; resource < resourceCount; resource += 1) {
      const keys = Array.from(
        { length: objectsPerResource },
        (_, number) => `${prefixOf(resource)}${number}`,
      );
      await Promise.all(keys.map((key) => clients[resource % 3]!.put(put(key, 'o'.repeat(objectBytes)))));
    }
    caches = Array.from(
      { length: resourceCount },
      (_, resource) => new WatchCache(new Endpoints(clients), prefixOf(resource)),
    );
    await Promise.all(caches.map((cache) => cache.start()));

    const [counts] = await Promise.all([
      Promise.all(
        Array.from({ length: writerCount }, (_, index) =>
          write(new Endpoints(clients), seedOfRun + index, isOver),
        ),
      ),
      compactor.run(endpoints, caches, isOver),
      killInTurn().then(() => over.abort()),
    ]);
    const changes = counts.reduce((sum, count) => sum + count, 0);

    const all = await endpoints.call((client) => client.range(range('/registry/', endOf('/registry/'))));
    const expected = new Map(all.kvs.map(({ key, modRevision }) => [key.toString(), modRevision]));
    const hasEveryEvent = () => {
      expect(caches.flatMap(({ problems }) => problems)).to.deep.equal([]);
      const found = caches.flatMap(({ objects }) => [...objects]);
      const isSame = found.every(([key, { modRevision }]) => expected.get(key) === modRevision);
      return found.length === expected.size && isSame ? true : undefined;
    };
    await until('all watches have every event', hangLimitMs, hasEveryEvent);
    const events = caches.reduce((sum, cache) => sum + cache.events, 0);
    console.log(`    ${changes} changes, ${events} events, ${killCount} kills`);
    expect(changes).to.be.above(0);
    expect(events).to.be.at.least(changes);
  }).timeout(600_000);
});

/** A copy of a compaction. */
const ignoreCompacted = (error: unknown): void => {
  if ((error as ServiceError).code !== status.OUT_OF_RANGE) throw error;
};
