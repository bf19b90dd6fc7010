import { expect } from 'chai';
import { LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { valueLimitBytes } from '../../../src/state/limits.js';
import { parseAddress } from '../../../src/rpc/address.js';
import { openChannel, unaryCall } from '../../../src/rpc/channel.js';
import { EtcdClient, put, range, remove } from '../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import type { MixedCluster } from './cluster.js';
import type { AnyClerk, Software } from './software.js';

/** What a cluster must contain. Stored as JSON beside a fixture. */
export interface Contents {
  readonly values: Record<string, string>;
  /** From state version 4 on: all keys below `history/` as of an earlier revision. */
  past?: { readonly revision: number; readonly values: Record<string, string> };
  /** From state version 4 on. */
  lease?: { readonly id: number; readonly keys: string[] };
}

/** Keys with this prefix change during a comparison. Their writers check them, and add them to the contents at the end. */
export const loadPrefix = 'load/';
export const limits = { timeoutMs: hangLimitMs };

const leaseSeconds = 86_400n;

/** A value that no other key has, and that compresses well in a fixture. */
export const valueFor = (name: string, length: number): string => ''.padEnd(length, `${name};`);

/** The orders of UTF-16 and UTF-8 differ for the last two. */
const unusualTexts = ['\ufeffmark', 'nul\0', 'grüß dich', '\uffff', '😀'];

export async function putAll(clerk: AnyClerk, { values }: Contents, entries: Iterable<[string, string]>) {
  const pending = [...entries];
  const putNext = async () => {
    for (let entry; (entry = pending.pop()) !== undefined;) {
      await clerk.put(...entry, limits);
      values[entry[0]] = entry[1];
    }
  };
  await Promise.all(Array.from({ length: 16 }, putNext));
}

export const numberedEntries = (prefix: string, count: number, length: number): [string, string][] =>
  Array.from({ length: count }, (_, index) => [`${prefix}/${index}`, valueFor(`${prefix} ${index}`, length)]);

/** Writes more than ten chunks, with every kind of write and with keys and values at the limits. */
export async function writeTexts(clerk: AnyClerk, contents: Contents): Promise<void> {
  const { values } = contents;
  await putAll(clerk, contents, [
    ...numberedEntries('key', 1200, 1000),
    ...unusualTexts.map((text): [string, string] => [text, text]),
    ['empty', ''],
    ['long key'.padEnd(4096, '.'), 'value'],
    ['key/600 long', valueFor('long', valueLimitBytes)],
    ['key/601 long', '€😀'.repeat(60_000)],
  ]);
  for (const text of unusualTexts) await clerk.append('appended', text, limits);
  values['appended'] = unusualTexts.join('');
  // The session keeps this response, which exceeds a chunk.
  await clerk.put('hashed', valueFor('hashed', 300_000), limits);
  await clerk.putHash('hashed', 'value', limits);
  values['hashed'] = await clerk.get('hashed', limits);
}

/** Writes a history with updates and deletions, and a lease with keys, through the etcd API. */
export async function writeVersions(endpoint: string, contents: Contents): Promise<void> {
  const client = new EtcdClient(endpoint);
  const earlier = numberedEntries('history', 40, 10_000);
  let revision = 0;
  for (const entry of earlier) revision = Number((await client.put(put(...entry))).header!.revision);
  contents.past = { revision, values: Object.fromEntries(earlier) };
  for (const [index, [key]] of earlier.entries()) {
    if (index % 2 === 0) await client.deleteRange(remove(key));
    else await client.put(put(key, (contents.values[key] = `later ${key}`)));
  }
  contents.lease = { id: 4242, keys: ['leased/1', 'leased/2'] };
  const lease = BigInt(contents.lease.id);
  await client.leaseGrant({ ID: lease, TTL: leaseSeconds });
  for (const key of contents.lease.keys) await client.put(put(key, (contents.values[key] = key), { lease }));
  client.close();
}

/** Compares without printing values, which can have a MiB. */
function expectValues(found: Record<string, string>, expected: Record<string, string>, where: string): void {
  const keys = new Set([...Object.keys(found), ...Object.keys(expected)]);
  const isChanging = (key: string) => key.startsWith(loadPrefix) && !(key in expected);
  const different = [...keys].filter((key) => found[key] !== expected[key] && !isChanging(key));
  expect(different.slice(0, 10), `${different.length} keys differ ${where}`).to.deep.equal([]);
}

export async function expectVersions(endpoint: string, { values, past, lease }: Contents): Promise<void> {
  const client = new EtcdClient(endpoint);
  const list = async (...request: Parameters<typeof range>) => (await client.range(range(...request))).kvs;
  const valuesOf = (kvs: Awaited<ReturnType<typeof list>>) =>
    Object.fromEntries(kvs.map(({ key, value }) => [key.toString(), value.toString()]));
  try {
    const all = await list('\0', '\0');
    expectValues(valuesOf(all), values, `at ${endpoint}`);
    const leased = all.filter((kv) => kv.lease !== 0n).map((kv) => [kv.key.toString(), Number(kv.lease)]);
    expect(leased).to.deep.equal(lease?.keys.toSorted().map((key) => [key, lease.id]) ?? []);
    const { leases } = await client.leaseLeases({});
    expect(leases.map(({ ID }) => Number(ID))).to.deep.equal(lease === undefined ? [] : [lease.id]);
    for (const { ID } of leases) {
      const { TTL, grantedTTL } = await client.leaseTimeToLive({ ID, keys: false });
      expect(grantedTTL).to.equal(leaseSeconds);
      // A fixture is much older than an hour, and the time without a cluster must not count.
      expect(Number(grantedTTL - TTL)).to.be.within(0, 3600);
    }
    if (past === undefined) return;
    const earlier = await list('history/', 'history0', { revision: BigInt(past.revision) });
    expectValues(valuesOf(earlier), past.values, `at ${endpoint} in revision ${past.revision}`);
  } finally {
    client.close();
  }
}

/** Compares every key: at each replica if the cluster has the etcd API, and otherwise through a clerk of `software`. */
export async function expectContents(cluster: MixedCluster, software: Software, contents: Contents) {
  if ((await cluster.stateVersion()) > 1) {
    for (const endpoint of cluster.endpoints) await cluster.watching(expectVersions(endpoint, contents));
    return;
  }
  const clerk = await software.clerk(cluster.endpoints);
  const found: Record<string, string> = {};
  const readAll = async () => {
    for (const key of Object.keys(contents.values)) found[key] = await clerk.get(key, limits);
  };
  await cluster.watching(readAll()).finally(() => clerk.close());
  expectValues(found, contents.values, 'for a clerk');
}

/** Revokes the lease, whose keys must disappear with it. */
export async function revokeLease(endpoint: string, contents: Contents): Promise<void> {
  const { lease, values } = contents;
  if (lease === undefined) return;
  const channel = openChannel(parseAddress(endpoint), []);
  await unaryCall(channel, LeaseService.leaseRevoke)({ ID: BigInt(lease.id) }, limits);
  channel.close();
  for (const key of lease.keys) Reflect.deleteProperty(values, key);
  delete contents.lease;
}

export async function revisionAt(endpoint: string): Promise<number> {
  const client = new EtcdClient(endpoint);
  const { header } = await client.range(range('any')).finally(() => client.close());
  return Number(header?.revision);
}
