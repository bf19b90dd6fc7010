// The clients of a sequence. They record what the stores have acknowledged, which is all that the oracle knows of the stores.

import { setTimeout as sleep } from 'node:timers/promises';
import {
  compareNumber,
  put,
  puts,
  reads,
  remove,
  txn,
  type EtcdClient,
} from '../../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import type { Connection } from './connection.js';

export const ttlSeconds = 2;
const roundMs = 100;
/** A writer puts this many keys for its first deletions. */
const firstSpareKeys = 100;

/** Repeats a round until it is stopped. */
abstract class Loop {
  #rounds = 0;
  #isOver = false;
  #running: Promise<void> | undefined;

  constructor(protected readonly connection: Connection) {}

  start(): void {
    this.#running ??= this.#run();
  }

  /** Waits for a round that begins after this call. */
  async nextRound(): Promise<void> {
    if (this.#running === undefined) return;
    const awaited = this.#rounds + 2;
    await until('a client ends its round', hangLimitMs, () => this.#rounds >= awaited || undefined);
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#running;
    this.connection.close();
  }

  protected abstract round(): Promise<void>;

  async #run(): Promise<void> {
    while (!this.#isOver) {
      await this.round();
      this.#rounds += 1;
      await sleep(roundMs);
    }
  }
}

export interface Write {
  readonly key: string;
  readonly isDeletion: boolean;
  readonly acknowledgedMs: number;
}

/** Puts keys that stay, and deletes spare ones, because an etcd without space still accepts deletions. */
export class Writer extends Loop {
  writes: Write[] = [];
  #count = 0;
  readonly #spareKeys: string[] = [];

  constructor(
    readonly name: string,
    connection: Connection,
  ) {
    super(connection);
  }

  async putSpareKeys(): Promise<void> {
    const keys = Array.from({ length: firstSpareKeys }, () => this.#newKey());
    const request = txn(
      [],
      keys.map((key) => puts(key, '')),
    );
    await this.connection.insist('the spare keys', (client) => client.txn(request));
    this.#spareKeys.push(...keys);
  }

  /** Waits until a write that begins after this call is acknowledged. */
  async nextWrite(what: string): Promise<void> {
    await this.nextRound();
    const count = this.writes.length;
    await until(what, hangLimitMs, () => this.writes.length > count || undefined);
  }

  protected async round(): Promise<void> {
    const key = this.#newKey();
    if (await this.connection.attempt((client) => client.put(put(key, '')))) {
      if (this.#count % 2 === 0) this.#spareKeys.push(key);
      else this.writes.push({ key, isDeletion: false, acknowledgedMs: performance.now() });
    }
    if (this.#count % 2 === 0) await this.#deleteSpareKey();
  }

  async #deleteSpareKey(): Promise<void> {
    const [key] = this.#spareKeys;
    if (key === undefined) return;
    const response = await this.connection.attempt((client) => client.deleteRange(remove(key)));
    if (response === undefined) return;
    this.#spareKeys.shift();
    if (response.deleted > 0n) this.writes.push({ key, isDeletion: true, acknowledgedMs: performance.now() });
  }

  #newKey(): string {
    this.#count += 1;
    return `written/${this.name}/${this.#count}`;
  }
}

/** Returns whether the lease has the lock, which is a key that only one client can create. */
async function tryLock(client: EtcdClient, lease: bigint): Promise<boolean> {
  const isFree = compareNumber('lock', 'createRevision', '=', 0);
  const request = txn([isFree], [puts('lock', '', { lease })], [reads('lock')]);
  const { succeeded, responses } = await client.txn(request);
  const found = responses[0]?.response;
  return succeeded || (found?.$case === 'responseRange' && found.value.kvs[0]?.lease === lease);
}

/** A renewal that lets a client rely on its lock until a time to live after `sentMs`. */
export interface Renewal {
  readonly lockedMs: number;
  readonly sentMs: number;
}

/** Keeps the lock at etcd, and takes it again if its lease ends. */
export class Holder extends Loop {
  renewals: Renewal[] = [];
  #lease: bigint | undefined;
  #lockedMs: number | undefined;

  protected async round(): Promise<void> {
    await this.connection.attempt(async (client) => {
      this.#lease ??= (await client.leaseGrant({ ID: 0n, TTL: BigInt(ttlSeconds) })).ID;
      const sentMs = performance.now();
      const [renewed] = await client.leaseKeepAlive([{ ID: this.#lease }]);
      if (renewed === undefined) return;
      if (renewed.TTL <= 0n) {
        this.#lease = undefined;
        this.#lockedMs = undefined;
        return;
      }
      if (this.#lockedMs === undefined && (await tryLock(client, this.#lease)))
        this.#lockedMs = performance.now();
      const isInTime = performance.now() < sentMs + 1000 * ttlSeconds;
      if (this.#lockedMs !== undefined && isInTime) this.renewals.push({ lockedMs: this.#lockedMs, sentMs });
    });
  }
}

/** Tries the lock at Synod, and then keeps it with a lease that outlasts the sequence. */
export class Contender extends Loop {
  lockedMs: number | undefined;
  #lease: bigint | undefined;

  protected async round(): Promise<void> {
    if (this.lockedMs !== undefined) return;
    await this.connection.attempt(async (client) => {
      this.#lease ??= (await client.leaseGrant({ ID: 0n, TTL: 9000n })).ID;
      if (await tryLock(client, this.#lease)) this.lockedMs = performance.now();
    });
  }
}
