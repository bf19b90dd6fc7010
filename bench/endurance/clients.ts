import { status, type MethodDefinition } from '@grpc/grpc-js';
import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  KVService,
  LeaseService,
  WatchCreateRequest,
  WatchResponse,
  WatchService,
  type ResponseHeader,
  type WatchRequest,
} from '../../gen/etcdserverpb/rpc.js';
import { compareNumber, put, puts, reads, txn } from '../../test/api/etcd/etcd-client.js';
import { Connection, Rejection } from '../../test/system/stress/connection.js';
import { noCounts, type Counts } from './growth.js';

const updatesPerSecond = 150;
const writers = 9;
const valueBytes = 4096;
const fillBatchKeys = 50;
/** A watch covers one of these, and so gets about five events per second. */
const folders = 30;
const leaseSeconds = 10n;
const visitIntervalMs = 400;
const faultsLimit = 20;
const retryLimitMs = 180_000;
const deadline = { 'grpc-timeout': '10S' };

const noise = randomBytes(2 ** 20).toString('latin1');
const keyOf = (index: number): string => `/objects/${index % folders}/${index}`;

function newValue(): string {
  const start = randomInt(noise.length - valueBytes);
  return noise.slice(start, start + valueBytes);
}

/** Whether a busy machine can cause this error. A lease expires if its client is delayed. */
const isTimeout = (error: unknown): boolean =>
  error instanceof Rejection &&
  ([status.UNAVAILABLE, status.DEADLINE_EXCEEDED].includes(error.code) ||
    /lease.not.found/.test(error.message));

async function call<Request, Response>(
  connection: Connection,
  method: MethodDefinition<Request, Response>,
  request: NoInfer<Request>,
): Promise<Response> {
  let response: Buffer | undefined;
  const sent = connection.open(method.path, deadline).write(method.requestSerialize(request));
  for await (const message of sent.end().messages()) response = message;
  if (response === undefined) throw new Error(`${method.path} has succeeded without a response`);
  return method.responseDeserialize(response);
}

function watchOfFolder(): WatchRequest {
  const folder = `/objects/${randomInt(folders)}`;
  const range = { key: Buffer.from(`${folder}/`), rangeEnd: Buffer.from(`${folder}0`) };
  const value = { ...WatchCreateRequest.decode(Buffer.alloc(0)), ...range };
  return { requestUnion: { $case: 'createRequest', value } };
}

/** What a small Kubernetes cluster asks of its store. All work is paced, and spread over the replicas. */
export class EverydayClients {
  /** The first unexpected errors. They do not end the load, so that one cannot hide growth. */
  readonly faults = new Set<string>();
  readonly #lasting: readonly Connection[];
  /** The `mod_revision` of each key. */
  readonly #revisions: number[] = [];
  /** The keys whose last update has ended without a result. */
  readonly #inDoubt = new Set<number>();
  #counts = noCounts();
  #revision = 0n;
  #term = 0n;
  #isRunning = true;

  constructor(
    private readonly ports: readonly number[],
    private readonly keys: number,
  ) {
    this.#lasting = ports.map((port) => this.#connect(port));
  }

  async fill(): Promise<void> {
    for (let first = 0; first < this.keys; first += fillBatchKeys) {
      const length = Math.min(fillBatchKeys, this.keys - first);
      const batch = Array.from({ length }, (_, offset) => puts(keyOf(first + offset), newValue()));
      await this.#until('the keys are written', async () => {
        const { header } = await call(this.#anyLasting(), KVService.txn, txn([], batch));
        this.#observe(header);
        this.#revisions.push(...batch.map(() => Number(header?.revision)));
        return true;
      });
    }
    this.takeCounts();
  }

  start(compactionIntervalMs: number): void {
    for (let writer = 0; writer < writers; writer += 1)
      void this.#repeat((1000 * writers) / updatesPerSecond, () => this.#update(writer));
    let earlierRevision = 0n;
    void this.#repeat(compactionIntervalMs, async () => {
      const revision = earlierRevision;
      earlierRevision = this.#revision;
      if (revision > 0n && revision < earlierRevision) await this.#compact(revision);
    });
    // What a call leaves behind can end with its connection, or outlast it, so leases and watches use both kinds.
    void this.#repeat(visitIntervalMs, () => this.#useLease(this.#anyLasting()));
    void this.#repeat(visitIntervalMs, () => this.#visit((connection) => this.#useLease(connection)));
    for (const connection of this.#lasting)
      void this.#repeat(visitIntervalMs, () => this.#watch(connection, Infinity));
    void this.#repeat(visitIntervalMs, () => this.#watch(this.#anyLasting(), 2));
    void this.#repeat(visitIntervalMs, () => this.#visit((connection) => this.#watch(connection, 2)));
  }

  /** Returns what has happened since the last call. */
  takeCounts(): Counts {
    const counts = this.#counts;
    this.#counts = noCounts();
    return counts;
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#until('all leases have expired', async () => {
      const { leases } = await call(this.#anyLasting(), LeaseService.leaseLeases, {});
      return leases.length === 0;
    }).catch((error: unknown) => this.faults.add(String(error)));
  }

  /** Each writer has keys of its own, so only one of its earlier updates can make the comparison fail. */
  async #update(writer: number): Promise<void> {
    const index = writer + writers * randomInt(Math.ceil((this.keys - writer) / writers));
    const key = keyOf(index);
    const known = compareNumber(key, 'modRevision', '=', this.#revisions[index] ?? 0);
    const wasInDoubt = this.#inDoubt.has(index);
    this.#inDoubt.add(index);
    const request = txn([known], [puts(key, newValue())], [reads(key)]);
    const { header, succeeded, responses } = await call(this.#anyLasting(), KVService.txn, request);
    this.#inDoubt.delete(index);
    this.#observe(header);
    const response = responses[0]?.response;
    const found = response?.$case === 'responseRange' ? response.value.kvs[0] : undefined;
    this.#revisions[index] = Number(succeeded ? header?.revision : found?.modRevision);
    if (succeeded) this.#counts.updates += 1;
    else if (!wasInDoubt) throw new Error(`the revision of ${key} has changed without an update`);
  }

  async #compact(revision: bigint): Promise<void> {
    await call(this.#anyLasting(), KVService.compact, { revision, physical: false });
    this.#counts.compactions += 1;
  }

  /** Half of the leases are revoked, and the others expire. */
  async #useLease(connection: Connection): Promise<void> {
    const { ID } = await call(connection, LeaseService.leaseGrant, { ID: 0n, TTL: leaseSeconds });
    await call(connection, KVService.put, put(`/leased/${ID}`, 'value', { lease: ID }));
    await call(connection, LeaseService.leaseKeepAlive, { ID });
    if (randomInt(2) === 0) await call(connection, LeaseService.leaseRevoke, { ID });
    this.#counts.leases += 1;
  }

  /** Opens watches on one stream, and cancels each at its first event. The last one is abandoned with the stream. */
  async #watch(connection: Connection, count: number): Promise<void> {
    const stream = connection.send(WatchService.watch, watchOfFolder());
    const write = (request: WatchRequest): unknown =>
      stream.write(WatchService.watch.requestSerialize(request));
    let opened = 1;
    let isCancelling = false;
    try {
      for await (const message of stream.messages()) {
        const { watchId, canceled, cancelReason, compactRevision, events } = WatchResponse.decode(message);
        if (canceled) {
          if (!isCancelling && compactRevision === 0n)
            throw new Error(`a watch was cancelled: ${cancelReason}`);
          isCancelling = false;
          opened += 1;
          write(watchOfFolder());
        } else if (events.length > 0 && !isCancelling) {
          this.#counts.watches += 1;
          if (opened >= count) return;
          isCancelling = true;
          write({ requestUnion: { $case: 'cancelRequest', value: { watchId } } });
        }
      }
      throw new Error('a watch stream has ended without an error');
    } finally {
      stream.cancel();
    }
  }

  async #visit(work: (connection: Connection) => Promise<void>): Promise<void> {
    const connection = this.#connect(this.ports[randomInt(this.ports.length)] ?? 0);
    try {
      await work(connection);
      this.#counts.connections += 1;
    } finally {
      connection.close();
    }
  }

  /** A late turn is made up for, unless it is more than a second late. */
  async #repeat(intervalMs: number, work: () => Promise<void>): Promise<void> {
    let dueMs = performance.now() + randomInt(visitIntervalMs);
    for (;;) {
      await sleep(Math.max(0, dueMs - performance.now()));
      if (!this.#isRunning) return;
      try {
        await work();
      } catch (error) {
        if (isTimeout(error)) this.#counts.timeouts += 1;
        else if (this.faults.size < faultsLimit) this.faults.add(String(error));
      }
      dueMs = Math.max(dueMs + intervalMs, performance.now() - 1000);
    }
  }

  async #until(what: string, attempt: () => Promise<boolean>): Promise<void> {
    const endMs = performance.now() + retryLimitMs;
    while (performance.now() < endMs) {
      try {
        if (await attempt()) return;
      } catch (error) {
        if (!isTimeout(error)) throw error;
      }
      await sleep(500);
    }
    throw new Error(`timed out waiting until ${what}`);
  }

  #observe(header: ResponseHeader | undefined): void {
    if (header === undefined) throw new Error('a response has no header');
    if (header.revision > this.#revision) this.#revision = header.revision;
    if (header.raftTerm <= this.#term) return;
    this.#term = header.raftTerm;
    this.#counts.elections += 1;
  }

  #connect(port: number): Connection {
    return new Connection(`127.0.0.1:${port}`, () => undefined);
  }

  #anyLasting(): Connection {
    const connection = this.#lasting[randomInt(this.#lasting.length)];
    if (connection === undefined) throw new RangeError('no replicas');
    return connection;
  }
}
