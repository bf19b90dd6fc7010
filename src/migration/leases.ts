import { setTimeout as sleep } from 'node:timers/promises';
import { Metadata, type Client } from '@grpc/grpc-js';
import { LeaseService } from '../../gen/etcdserverpb/rpc.js';
import { leasesInSteps } from '../etcd-data/database.js';
import { duplexCall } from '../rpc/channel.js';
import type { ImportAction } from '../state/import/steps.js';
import type { ImportedChange } from '../state/mvcc/import.js';
import { MigrationError, type Endpoints } from './endpoints.js';
import { forEachConcurrently, grantedSecondsOf, leaseIdsOf, leasesWithKeys } from './reads.js';

/** The leases that a copy has received. */
export class CopiedLeases {
  readonly grantedSeconds = new Map<string, number>();
  /** Those that a put has named since they were copied. etcd may have granted their ids again, with another time to live. */
  readonly #used = new Set<string>();

  constructor(
    private readonly clusters: { readonly etcd: Endpoints; readonly synod: Endpoints },
    private readonly send: (action: ImportAction) => Promise<unknown>,
  ) {}

  noteUses(changes: readonly ImportedChange[]): void {
    for (const { lease } of changes)
      if (lease !== undefined && this.grantedSeconds.has(lease)) this.#used.add(lease);
  }

  /**
   * A lease without keys causes no event, so leases are listed instead of followed. Only their difference is read and sent. One that has
   * ended in etcd stays for as long as the copy has keys of it, which would otherwise never expire.
   */
  async update(): Promise<void> {
    const { etcd, synod } = this.clusters;
    const copied = this.grantedSeconds;
    const listed = await leaseIdsOf(etcd);
    const unknown = [...listed].filter((id) => !copied.has(id) || this.#used.has(id));
    this.#used.clear();
    const granted = await grantedSecondsOf(etcd, unknown);
    for (const id of unknown) if (!granted.has(id)) listed.delete(id);
    const ended = [...copied.keys()].filter((id) => !listed.has(id));
    const kept = await leasesWithKeys(synod, ended);
    const changed = [...granted]
      .filter(([id, ttlSeconds]) => copied.get(id) !== ttlSeconds)
      .map(([id, ttlSeconds]) => ({ id, ttlSeconds }));
    const removed = ended.filter((id) => !kept.has(id)).map((id) => ({ id, ttlSeconds: 0 }));
    for (const action of leasesInSteps([...changed, ...removed])) await this.send(action);
    for (const { id, ttlSeconds } of changed) copied.set(id, ttlSeconds);
    for (const { id } of removed) copied.delete(id);
    await compareLeases(
      synod,
      copied,
      changed.map(({ id }) => id),
    );
  }
}

/** @param checked the leases whose time to live is read too @throws MigrationError unless the cluster has exactly the expected leases */
async function compareLeases(
  cluster: Endpoints,
  expectedSeconds: ReadonlyMap<string, number>,
  checked: readonly string[],
): Promise<void> {
  const listed = await leaseIdsOf(cluster);
  const granted = await grantedSecondsOf(cluster, checked);
  const isSame =
    listed.size === expectedSeconds.size &&
    [...listed].every((id) => expectedSeconds.has(id)) &&
    checked.every((id) => granted.get(id) === expectedSeconds.get(id));
  if (!isSame) throw new MigrationError('the clusters have different leases');
}

/** A fenced etcd never responds to the renewal of an overdue lease. */
const renewalLimitMs = 1000;
const roundMs = 250;
const renewalStreams = 64;

/**
 * Renews the leases of a fenced etcd. Their clients may be unable to, and etcd revokes an overdue lease as soon as its alarm is cleared.
 * A failure only loses a lease, so it is ignored.
 */
export class LeaseKeeper {
  readonly #triedMs = new Map<string, number>();
  readonly #renewedMs = new Map<string, number>();

  /** @param freshMs a time at or after which each lease had its full time to live */
  constructor(
    private readonly etcd: Endpoints,
    private readonly grantedSeconds: ReadonlyMap<string, number>,
    private readonly freshMs = -Infinity,
  ) {}

  /** Ends only with the signal. */
  async run(delayMs: number, signal: AbortSignal): Promise<void> {
    try {
      await sleep(delayMs, undefined, { signal });
      for (;;) {
        await this.renewDue(signal);
        await sleep(roundMs, undefined, { signal });
      }
    } catch {
      // Only the signal ends the loop.
    }
  }

  /** Renews those that have used a quarter of their time, the shortest first. */
  async renewDue(signal: AbortSignal): Promise<void> {
    const due = this.#olderThan(1 / 4, this.#triedMs).sort(([, one], [, other]) => one - other);
    const batches = Array.from({ length: renewalStreams }, (): string[] => []);
    for (const [index, [id]] of due.entries()) batches[index % renewalStreams]?.push(id);
    const withoutRetries = this.etcd.until(signal, 0);
    await forEachConcurrently(batches, async (ids) => {
      while (ids.length > 0) {
        signal.throwIfAborted();
        await withoutRetries.retry((channel) => this.#renew(channel, ids, signal)).catch(() => undefined);
      }
    });
  }

  /** The leases that may be overdue. All others are known to be alive. */
  doubtful(): string[] {
    return this.#olderThan(1, this.#renewedMs).map(([id]) => id);
  }

  #olderThan(share: number, sinceMs: ReadonlyMap<string, number>): [id: string, seconds: number][] {
    const nowMs = performance.now();
    return [...this.grantedSeconds].filter(
      ([id, seconds]) => (sinceMs.get(id) ?? this.freshMs) + 1000 * seconds * share <= nowMs,
    );
  }

  /** Renews on one stream, which costs far less than a call for each. Removes the ids that it has tried, and ends at the first failure. */
  async #renew(channel: Client, ids: string[], signal: AbortSignal): Promise<void> {
    const sentMs = performance.now();
    const requests = ids.map((id) => ({ ID: BigInt(id) }));
    const takeNext = (): void => {
      const id = ids.shift();
      if (id !== undefined) this.#triedMs.set(id, sentMs);
    };
    if (requests.length === 0) return;
    const stalled = new AbortController();
    const timer = setTimeout(() => stalled.abort(), renewalLimitMs);
    const method = LeaseService.leaseKeepAlive;
    const either = AbortSignal.any([signal, stalled.signal]);
    try {
      for await (const { ID, TTL } of duplexCall(channel, method, requests, new Metadata(), either)) {
        timer.refresh();
        if (TTL > 0n) this.#renewedMs.set(String(ID), sentMs);
        takeNext();
        if (ids.length === 0) return;
      }
    } finally {
      clearTimeout(timer);
      takeNext();
    }
  }
}

/** Renews the leases of a fenced etcd until the signal aborts. */
export const keepLeasesAlive = (
  etcd: Endpoints,
  grantedSeconds: ReadonlyMap<string, number>,
  delayMs: number,
  signal: AbortSignal,
): Promise<void> => new LeaseKeeper(etcd, grantedSeconds).run(delayMs, signal);
