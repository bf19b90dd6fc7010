/**
 * etcd builds a whole response in memory, and counts all keys of a range regardless of its limit. A comparison therefore reads a page of the
 * copy first, and then asks etcd for exactly that range, in parts of a known size.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { KVService, type RangeResponse } from '../../gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../gen/mvccpb/kv.js';
import { MigrationError, Mismatch, type Endpoints } from './endpoints.js';
import { plainRange, zeroByte } from './reads.js';

const leastBytes = 64 * 2 ** 10;
const mostBytes = 4 * 2 ** 20;
/** etcd limits the size of a request, so two long keys may not fit into one. */
const mostBoundsBytes = 64 * 2 ** 10;
const firstPageKeys = 4;
const mostPageKeys = 2000;
/** A call should take this share of its timeout at most, because other calls share its link. */
const timeShare = 0.1;
const workMs = 100;

const bytesOf = ({ key, value }: KeyValue): number => key.length + value.length + 32;
const after = ({ key }: KeyValue): Buffer => Buffer.concat([key, zeroByte]);

/** Reads one cluster at one revision, and learns how large a response its link can carry. */
class Reader {
  responseBytes = leastBytes;

  constructor(
    private readonly cluster: Endpoints,
    private readonly revision: number,
  ) {}

  async read(key: Buffer, rangeEnd: Buffer, limit: number): Promise<RangeResponse> {
    const request = { ...plainRange, key, rangeEnd, limit: BigInt(limit), revision: BigInt(this.revision) };
    const startMs = performance.now();
    const response = await this.cluster.call(KVService.range, request);
    const bytes = response.kvs.reduce((sum, kv) => sum + bytesOf(kv), 0);
    const isSlow = performance.now() - startMs > timeShare * this.cluster.timeoutMs;
    const nextBytes = isSlow ? this.responseBytes / 2 : Math.max(this.responseBytes, 2 * bytes);
    this.responseBytes = Math.min(mostBytes, Math.max(leastBytes, nextBytes));
    return response;
  }

  async keysBetween(start: Buffer, end: Buffer, limit: number): Promise<KeyValue[]> {
    if (end.equals(zeroByte) || start.length + end.length <= mostBoundsBytes)
      return (await this.read(start, end, limit)).kvs;
    const { kvs } = await this.read(start, zeroByte, limit);
    return kvs.filter(({ key }) => key.compare(end) < 0);
  }

  /** As `keysBetween`. A restored etcd can have a key that exceeds its limit for requests, so the read then begins at a prefix of it. */
  async keysFromAnyKey(start: Buffer, end: Buffer, limit: number): Promise<KeyValue[]> {
    try {
      return await this.keysBetween(start, end, limit);
    } catch (error) {
      const isTooLarge = error instanceof MigrationError && error.code === 'RESOURCE_EXHAUSTED';
      if (!isTooLarge || start.length <= mostBoundsBytes) throw error;
    }
    const prefix = start.subarray(0, mostBoundsBytes);
    for (let skipped = 0; ;) {
      const kvs = await this.keysBetween(prefix, end, skipped + limit);
      const earlier = kvs.filter(({ key }) => key.compare(start) < 0).length;
      if (earlier <= skipped) return kvs.slice(earlier);
      skipped = earlier;
    }
  }

  async *pages(): AsyncGenerator<RangeResponse> {
    let key: Buffer = zeroByte;
    let limit = firstPageKeys;
    for (;;) {
      let page: RangeResponse;
      try {
        page = await this.read(key, zeroByte, limit);
      } catch (error) {
        const code = error instanceof MigrationError ? error.code : undefined;
        if (limit === 1 || (code !== 'RESOURCE_EXHAUSTED' && code !== 'DEADLINE_EXCEEDED')) throw error;
        limit = limit > firstPageKeys ? firstPageKeys : 1;
        continue;
      }
      yield { ...page, kvs: [...page.kvs] };
      const last = page.kvs.at(-1);
      if (!page.more) return;
      if (last === undefined) throw new MigrationError(`${this.cluster.name}: a page has no keys`);
      key = after(last);
      const bytes = page.kvs.reduce((sum, kv) => sum + bytesOf(kv), 0);
      limit = Math.min(mostPageKeys, Math.ceil(limit * Math.min(2, this.responseBytes / bytes)));
    }
  }
}

/** Takes at least one key, if there is any. */
function takePart(kvs: KeyValue[], limitBytes: number): KeyValue[] {
  let bytes = 0;
  const end = kvs.findIndex((kv, index) => (bytes += bytesOf(kv)) > limitBytes && index > 0);
  return kvs.splice(0, end < 0 ? kvs.length : end);
}

const numbers = ['createRevision', 'modRevision', 'version', 'lease'] as const;

/** Returns the first key at which the lists differ. */
function difference(expected: readonly KeyValue[], actual: readonly KeyValue[]): Buffer | undefined {
  for (const [index, one] of expected.entries()) {
    const other = actual[index];
    if (other === undefined) return one.key;
    // If one list lacks a key, it is the lower one.
    if (!one.key.equals(other.key)) return one.key.compare(other.key) < 0 ? one.key : other.key;
    if (!one.value.equals(other.value) || numbers.some((field) => one[field] !== other[field]))
      return one.key;
  }
  return actual[expected.length]?.key;
}

/**
 * Returns the number of keys.
 * @param revision 0 for the latest, of clusters that accept no writes
 * @param restFactor for how many times the duration of its reads the comparison pauses
 * @throws Mismatch unless both clusters have the same keys
 */
export async function compareKeys(
  etcd: Endpoints,
  copy: Endpoints,
  revision: number,
  restFactor = 0,
): Promise<number> {
  const reader = new Reader(etcd, revision);
  let start: Buffer = zeroByte;
  let count = 0;
  let workingSinceMs = performance.now();
  for await (const { kvs, more } of new Reader(copy, revision).pages())
    do {
      const part = takePart(kvs, reader.responseBytes);
      const last = part.at(-1);
      const end = last === undefined || (kvs.length === 0 && !more) ? zeroByte : after(last);
      const key = difference(await reader.keysFromAnyKey(start, end, part.length + 1), part);
      if (key !== undefined) {
        const place = revision === 0 ? '' : ` in revision ${revision}`;
        throw new Mismatch(`the clusters differ at the key ${JSON.stringify(key.toString())}${place}`);
      }
      start = end;
      count += part.length;
      const workedMs = performance.now() - workingSinceMs;
      if (restFactor === 0 || workedMs < workMs) continue;
      await sleep(restFactor * workedMs, undefined, { signal: etcd.signal });
      workingSinceMs = performance.now();
    } while (kvs.length > 0);
  return count;
}

/** Reads the ranges of these keys in the parts of a comparison, and returns about how long a comparison would take. */
export async function timeComparison(
  etcd: Endpoints,
  keys: Iterable<{ readonly key: Buffer; readonly bytes: number }>,
): Promise<number> {
  const reader = new Reader(etcd, 0);
  const startMs = performance.now();
  let start: Buffer = zeroByte;
  let count = 0;
  let partBytes = 0;
  for (const { key, bytes } of keys) {
    if (count >= mostPageKeys || (count > 0 && partBytes + bytes > reader.responseBytes)) {
      await reader.keysBetween(start, key, count + 1);
      start = key;
      count = 0;
      partBytes = 0;
    }
    count += 1;
    partBytes += bytes;
  }
  await reader.read(start, zeroByte, count + 1);
  // A comparison reads both clusters.
  return 2 * (performance.now() - startMs);
}
