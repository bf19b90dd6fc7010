import { setTimeout as sleep } from 'node:timers/promises';
import { Metadata } from '@grpc/grpc-js';
import { LeaseService } from '../../gen/etcdserverpb/rpc.js';
import { leasesInSteps } from '../etcd-data/database.js';
import { duplexCall } from '../rpc/channel.js';
import type { ImportAction } from '../state/import-steps.js';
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
export async function compareLeases(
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

function renew(etcd: Endpoints, id: string): Promise<void> {
  const requests = [{ ID: BigInt(id) }];
  return etcd.retry(async (channel) => {
    const method = LeaseService.leaseKeepAlive;
    const responses = duplexCall(channel, method, requests, new Metadata(), etcd.signal, renewalLimitMs);
    await responses.next();
    await responses.return(undefined);
  });
}

/**
 * Renews the leases of a fenced etcd until the signal aborts. Their clients may be unable to, and etcd revokes an overdue lease as soon as
 * its alarm is cleared. A failure only loses a lease, so it is ignored.
 */
export async function keepLeasesAlive(
  etcd: Endpoints,
  grantedSeconds: ReadonlyMap<string, number>,
  delayMs: number,
  signal: AbortSignal,
): Promise<void> {
  const withoutRetries = etcd.until(signal, 0);
  const dueMs = new Map<string, number>();
  try {
    await sleep(delayMs, undefined, { signal });
    for (;;) {
      const nowMs = performance.now();
      const due = [...grantedSeconds].filter(([id]) => (dueMs.get(id) ?? 0) <= nowMs);
      due.sort(([, one], [, other]) => one - other);
      await forEachConcurrently(due, async ([id, seconds]) => {
        signal.throwIfAborted();
        dueMs.set(id, performance.now() + (1000 * seconds) / 4);
        await renew(withoutRetries, id).catch(() => undefined);
      });
      await sleep(roundMs, undefined, { signal });
    }
  } catch {
    // Only the signal ends the loop.
  }
}
