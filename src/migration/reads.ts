import {
  KVService,
  LeaseService,
  MaintenanceService,
  RangeRequest,
  type ResponseHeader,
} from '../../gen/etcdserverpb/rpc.js';
import { MigrationError, type Endpoints } from './endpoints.js';

export const zeroByte = Buffer.alloc(1);
export const plainRange = { ...RangeRequest.decode(Buffer.alloc(0)), key: zeroByte };
const concurrentCalls = 64;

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

/** As `respondingClusters`, but a refusal counts as no response. */
export async function clustersAt(cluster: Endpoints): Promise<string[]> {
  const ignoreRefusal = (error: unknown): string[] => {
    if (error instanceof MigrationError) return [];
    throw error;
  };
  const ids = await Promise.all(
    cluster.members.map((member) => respondingClusters(member).catch(ignoreRefusal)),
  );
  return ids.flat();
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
