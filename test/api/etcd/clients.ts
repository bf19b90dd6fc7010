import { startLocalCluster } from '../../support/local-cluster.js';
import { withGroups } from '../shards/three-groups.js';
import { EtcdClient, put, range, remove } from './etcd-client.js';

type Body = (clients: EtcdClient[]) => Promise<void>;

const unit = Buffer.from('t/a/');
const behindUnit = Buffer.from('t/a0');

function mapped(
  value: unknown,
  change: (name: string, field: Buffer | bigint) => unknown,
  name = '',
): unknown {
  if (value instanceof Buffer || typeof value === 'bigint') return change(name, value);
  if (Array.isArray(value)) return value.map((item) => mapped(item, change, name));
  if (typeof value !== 'object' || value === null) return value;
  const { $case } = value as { $case?: string };
  return Object.fromEntries(
    Object.entries(value).map(([key, field]) => [key, mapped(field, change, $case ?? key)]),
  );
}

const isRevision = (name: string, field: bigint) => /revision$/i.test(name) && field > 0n;

/**
 * Shows the unit `t/a/` as a store of its own with consecutive revisions, for tests that were written for one group.
 * @param first the revision that counts as 1; only the group of the unit may write after it
 */
function translated(client: EtcdClient, first: bigint): EtcdClient {
  const outward = (request: unknown) =>
    mapped(request, (name, field) => {
      if (typeof field === 'bigint') return isRevision(name, field) ? first + 1024n * (field - 1n) : field;
      if (field.length === 0 || !['key', 'rangeEnd'].includes(name)) return field;
      return name === 'rangeEnd' && field.toString() === '\0' ? behindUnit : Buffer.concat([unit, field]);
    }) as never;
  const inward = (response: unknown) =>
    mapped(response, (name, field) => {
      if (typeof field === 'bigint') return isRevision(name, field) ? 1n + (field - first) / 1024n : field;
      return name === 'key' ? field.subarray(unit.length) : field;
    });
  const calls = (['range', 'put', 'deleteRange', 'txn', 'compact', 'leaseGrant'] as const).map((name) => {
    const call = async (request: unknown) => {
      // A call without keys has the revision of group 1, which a list over all groups brings up to date.
      if (name === 'txn' || name === 'compact') await client.range(range('\0', '\0'));
      return inward(await client[name](outward(request)));
    };
    return [name, call] as const;
  });
  return {
    ...Object.fromEntries(calls),
    async *stream(...[method, request]: Parameters<EtcdClient['stream']>) {
      for await (const response of client.stream(method, outward(request))) yield inward(response);
    },
  } as unknown as EtcdClient;
}

export async function withOneGroup(body: Body) {
  // All replicas share one event loop, which values of a megabyte block for longer than the default timeout.
  const cluster = await startLocalCluster(3, { electionTimeoutMs: 400 });
  const clients = cluster.endpoints.map((endpoint) => new EtcdClient(endpoint));
  await body(clients).finally(() => {
    for (const client of clients) client.close();
    return cluster.close();
  });
}

export const withOtherGroup = (body: Body) =>
  withGroups(async (_, at) => {
    await at(2).put(put('t/a/', ''));
    const { revision } = (await at(2).deleteRange(remove('t/a/'))).header!;
    await body(Array.from({ length: 3 }, () => translated(at(1), revision)));
  });
