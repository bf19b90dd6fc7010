import { KVService, LeaseService, RangeRequest, type ResponseHeader } from '../../gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../gen/mvccpb/kv.js';
import { MigrationError, type Endpoints } from './endpoints.js';

export const zeroByte = Buffer.alloc(1);
const plainRange = { ...RangeRequest.decode(Buffer.alloc(0)), key: zeroByte };
const pageBytes = 4 * 1024 * 1024;
const concurrentCalls = 64;

/** The header of a linearizable read. */
export async function headerOf(cluster: Endpoints): Promise<ResponseHeader> {
  const { header } = await cluster.call(KVService.range, { ...plainRange, countOnly: true });
  if (header === undefined) throw new MigrationError('a response has no header');
  return header;
}

export const revisionOf = async (cluster: Endpoints): Promise<number> =>
  Number((await headerOf(cluster)).revision);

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

/** Returns the number of keys. @throws MigrationError unless both clusters have the same at this revision */
export async function compareKeys(source: Endpoints, target: Endpoints, revision: number): Promise<number> {
  const [expected, actual] = [allKeys(source, revision), allKeys(target, revision)];
  for (let count = 0; ; count += 1) {
    const [{ value: one }, { value: other }] = await Promise.all([expected.next(), actual.next()]);
    const either = one ?? other;
    if (either === undefined) return count;
    const isSame =
      one &&
      other &&
      one.key.equals(other.key) &&
      one.value.equals(other.value) &&
      numbers.every((field) => one[field] === other[field]);
    if (isSame !== true)
      throw new MigrationError(
        `the clusters differ at the key ${JSON.stringify(either.key.toString())} in revision ${revision}`,
      );
  }
}

/** The granted seconds of each lease, by its id. */
export async function leasesOf(cluster: Endpoints): Promise<Map<string, number>> {
  // The list is not linearizable by itself.
  await headerOf(cluster);
  const pending = (await cluster.call(LeaseService.leaseLeases, {})).leases.values();
  const leases = new Map<string, number>();
  const ask = async (): Promise<void> => {
    for (const { ID } of pending) {
      const { grantedTTL } = await cluster.call(LeaseService.leaseTimeToLive, { ID, keys: false });
      if (grantedTTL > 0n) leases.set(String(ID), Number(grantedTTL));
    }
  };
  await Promise.all(Array.from({ length: concurrentCalls }, ask));
  return leases;
}
