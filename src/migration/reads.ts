import { setTimeout as sleep } from 'node:timers/promises';
import {
  KVService,
  LeaseService,
  MaintenanceService,
  RangeRequest,
  type ResponseHeader,
} from '../../gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../gen/mvccpb/kv.js';
import { MigrationError, Mismatch, type Endpoints } from './endpoints.js';

export const zeroByte = Buffer.alloc(1);
const plainRange = { ...RangeRequest.decode(Buffer.alloc(0)), key: zeroByte };
const pageBytes = 4 * 1024 * 1024;
const concurrentCalls = 64;
const workMs = 100;

/** The header of a linearizable read. */
export async function headerOf(cluster: Endpoints): Promise<ResponseHeader> {
  const { header } = await cluster.call(KVService.range, { ...plainRange, countOnly: true });
  if (header === undefined) throw new MigrationError('a response has no header');
  return header;
}

export const revisionOf = async (cluster: Endpoints): Promise<number> =>
  Number((await headerOf(cluster)).revision);

export const clusterIdOf = async (cluster: Endpoints): Promise<string> =>
  String((await headerOf(cluster)).clusterId);

/** Whether a revision is neither compacted nor in the future. */
export async function isReadable(cluster: Endpoints, revision: number): Promise<boolean> {
  try {
    await cluster.call(KVService.range, { ...plainRange, countOnly: true, revision: BigInt(revision) });
    return true;
  } catch (error) {
    if (error instanceof MigrationError && error.code === 'OUT_OF_RANGE') return false;
    throw error;
  }
}

/**
 * The revision of the last compaction, but at least `lowest` and at most `highest`. It is found by bisection, because the only calls
 * that report it read the whole history.
 */
export async function compactRevisionOf(
  cluster: Endpoints,
  lowest: number,
  highest: number,
): Promise<number> {
  let compacted = Math.max(lowest, 1);
  if (await isReadable(cluster, compacted)) return lowest;
  let kept = highest;
  while (kept - compacted > 1) {
    const middle = Math.floor((compacted + kept) / 2);
    if (await isReadable(cluster, middle)) kept = middle;
    else compacted = middle;
  }
  return kept;
}

/** Asks each endpoint once, and returns the cluster ids of those that respond. */
export async function respondingClusters(cluster: Endpoints): Promise<string[]> {
  const responses = await cluster.callEach(MaintenanceService.status, {});
  return responses.map(({ header }) => String(header?.clusterId));
}

/** Pages are as large as a message allows, because a server counts all remaining keys for each. */
async function* allKeys(cluster: Endpoints, revision: number): AsyncGenerator<KeyValue, undefined> {
  let [key, limit] = [zeroByte, 1000];
  for (;;) {
    const request = {
      ...plainRange,
      key,
      rangeEnd: zeroByte,
      limit: BigInt(limit),
      revision: BigInt(revision),
    };
    const page = await cluster.call(KVService.range, request).catch((error: unknown) => {
      if (limit > 1 && error instanceof MigrationError && error.code === 'RESOURCE_EXHAUSTED')
        return undefined;
      throw error;
    });
    if (page === undefined) {
      limit = Math.ceil(limit / 8);
      continue;
    }
    yield* page.kvs;
    const last = page.kvs.at(-1);
    if (!page.more || last === undefined) return;
    key = Buffer.concat([last.key, zeroByte]);
    const bytes = page.kvs.reduce((sum, kv) => sum + kv.key.length + kv.value.length + 32, 0);
    limit = Math.ceil(limit * Math.min(4, pageBytes / bytes));
  }
}

const numbers = ['createRevision', 'modRevision', 'version', 'lease'] as const;

/**
 * Returns the number of keys.
 * @param revision 0 for the latest, of clusters that accept no writes
 * @param restFactor for how many times the duration of its reads the comparison pauses
 * @throws Mismatch unless both clusters have the same keys
 */
export async function compareKeys(
  source: Endpoints,
  target: Endpoints,
  revision: number,
  restFactor = 0,
): Promise<number> {
  const [expected, actual] = [allKeys(source, revision), allKeys(target, revision)];
  let startMs = performance.now();
  for (let count = 0; ; count += 1) {
    if (restFactor > 0 && performance.now() - startMs > workMs) {
      await sleep(restFactor * (performance.now() - startMs), undefined, { signal: source.signal });
      startMs = performance.now();
    }
    const [{ value: one }, { value: other }] = await Promise.all([expected.next(), actual.next()]);
    const either = one ?? other;
    if (either === undefined) return count;
    const isSame =
      one &&
      other &&
      one.key.equals(other.key) &&
      one.value.equals(other.value) &&
      numbers.every((field) => one[field] === other[field]);
    if (isSame === true) continue;
    // If one cluster lacks a key, it is the lower one.
    const { key } = other !== undefined && other.key.compare(either.key) < 0 ? other : either;
    const place = revision === 0 ? '' : ` in revision ${revision}`;
    throw new Mismatch(`the clusters differ at the key ${JSON.stringify(key.toString())}${place}`);
  }
}

export async function forEachConcurrently<Item>(
  items: Iterable<Item>,
  visit: (item: Item) => Promise<void>,
): Promise<void> {
  const pending = [...items].values();
  const work = async (): Promise<void> => {
    for (const item of pending) await visit(item);
  };
  await Promise.all(Array.from({ length: concurrentCalls }, work));
}

export async function leaseIdsOf(cluster: Endpoints): Promise<Set<string>> {
  // The list is not linearizable by itself.
  await headerOf(cluster);
  const { leases } = await cluster.call(LeaseService.leaseLeases, {});
  return new Set(leases.map(({ ID }) => String(ID)));
}

/** The granted seconds of those leases that exist, by their ids. */
export async function grantedSecondsOf(
  cluster: Endpoints,
  ids: Iterable<string>,
): Promise<Map<string, number>> {
  const granted = new Map<string, number>();
  await forEachConcurrently(ids, async (id) => {
    const { grantedTTL } = await cluster.call(LeaseService.leaseTimeToLive, { ID: BigInt(id), keys: false });
    if (grantedTTL > 0n) granted.set(id, Number(grantedTTL));
  });
  return granted;
}

export async function leasesWithKeys(cluster: Endpoints, ids: Iterable<string>): Promise<Set<string>> {
  const found = new Set<string>();
  await forEachConcurrently(ids, async (id) => {
    const { keys } = await cluster.call(LeaseService.leaseTimeToLive, { ID: BigInt(id), keys: true });
    if (keys.length > 0) found.add(id);
  });
  return found;
}

/** Those leases that have ended, or whose time has run out. */
export async function overdueLeases(cluster: Endpoints, ids: Iterable<string>): Promise<string[]> {
  const found: string[] = [];
  await forEachConcurrently(ids, async (id) => {
    const { TTL } = await cluster.call(LeaseService.leaseTimeToLive, { ID: BigInt(id), keys: false });
    if (TTL < 0n) found.push(id);
  });
  return found;
}

/** The leases of some keys. The id 0 stands for a key that is missing or has no lease. */
export async function leasesOfKeys(cluster: Endpoints, keys: Iterable<Buffer>): Promise<Set<string>> {
  const ids = new Set<string>();
  await forEachConcurrently(keys, async (key) => {
    const { kvs } = await cluster.call(KVService.range, { ...plainRange, key });
    ids.add(String(kvs[0]?.lease ?? 0n));
  });
  return ids;
}
