import { UsagePart, type UsageQuery } from '../../../gen/synod/group/v1/group.js';
import type { KeyRates, TrafficResponse } from '../../../gen/synod/usage/v1/usage.js';
import type { LocalGroup } from '../../replica/shards/local-group.js';
import { CallError } from '../../rpc/call-error.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { mapOf } from '../../state/shards/map-versions.js';
import type { KeyAmounts } from '../../state/usage/heavy-keys.js';
import { dominantShare } from '../../state/usage/prefixes.js';
import { hostOf } from '../call/caller.js';
import type { TaskRunner } from '../call/task.js';
import { quotaReportOf, QuotaReports } from '../quotas/status.js';
import type { GroupQueries } from '../shards/queries.js';
import { HeldBackSums } from '../traffic/held-back.js';
import { rateSums, TrafficCount, type RateSums } from '../traffic/traffic-count.js';

const periodMs = 1000;
/** Each request is added to each count. */
const countsLimit = 16;
/** What a replica reports of each table. */
const rowsLimit = 1000;

const keyFromWire = ({ key, ...amounts }: KeyRates): KeyAmounts<keyof RateSums['total']> => ({
  key: toBinaryString(key),
  amounts,
});

/** @param aboveShare is 0 for a replica, whose leading key can dominate the sum of all replicas */
function toWire(
  prefixes: RateSums,
  clients: RateSums,
  limit: number,
  factor: number,
  aboveShare: number,
): TrafficResponse {
  const rates = ({ reads, writes, bytes }: RateSums['total']): RateSums['total'] => ({
    reads: factor * reads,
    writes: factor * writes,
    bytes: factor * bytes,
  });
  return {
    prefixes: prefixes.largest(limit).map(([name, row]) => {
      const leading = prefixes.leadingKey(name, aboveShare);
      const dominantKey = leading && { key: fromBinaryString(leading.key), ...rates(leading.amounts) };
      return { name: fromBinaryString(name), ...rates(row), dominantKey };
    }),
    clients: clients.largest(limit).map(([name, row]) => ({ name: Buffer.from(name), ...rates(row) })),
    total: { name: Buffer.alloc(0), ...rates(prefixes.total) },
    silentReplicas: [],
    quotas: [],
    heldBack: [],
  };
}

/** Counts the requests that this replica receives in the next second. @throws CallError */
export async function trafficOfReplica(
  { traffic, replica }: TaskRunner,
  query: UsageQuery,
  local: LocalGroup,
  signal: CancelSignal,
): Promise<UsagePart> {
  if (traffic.size >= countsLimit)
    throw new CallError({
      ...{ code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs: periodMs },
      message: 'too many clients are counting the requests',
    });
  const { clock } = local;
  const [count, startMs] = [new TrafficCount(query), clock.now()];
  traffic.add(count);
  await clock.sleep(periodMs, signal);
  traffic.delete(count);
  for (const { cause, prefix = '', user, connection, requests } of replica.queue.heldBack())
    count.addHeldBack(cause, prefix, user, hostOf(connection), requests);
  const factor = 1000 / Math.max(periodMs, clock.now() - startMs);
  const rates = toWire(count.prefixes, count.clients, rowsLimit, factor, 0);
  return {
    space: undefined,
    traffic: { ...rates, heldBack: count.heldBack.largest() },
    quotas: quotaReportOf(local),
  };
}

export async function trafficOfCluster(
  queries: GroupQueries,
  value: UsageQuery,
  limit: number,
  signal: CancelSignal,
): Promise<TrafficResponse> {
  const { local, router } = queries;
  const { members, me, clusterId } = local.options.registry;
  const peers = [
    ...members.flatMap(({ id, address }) => (id === me || address === '' ? [] : { clusterId, address })),
    ...mapOf(local.sharding).groups.flatMap((group) =>
      group.number === local.number ? [] : group.peerAddresses.map((address) => ({ ...group, address })),
    ),
  ];
  const [query, prefixes, clients] = [{ $case: 'traffic', value } as const, rateSums(), rateSums()];
  const reports = new QuotaReports();
  const heldBack = new HeldBackSums();
  const add = (bytes: Uint8Array): void => {
    const { traffic, quotas } = UsagePart.decode(bytes);
    reports.add(quotas);
    for (const row of traffic?.heldBack ?? []) heldBack.add(row);
    prefixes.merge(
      traffic?.prefixes.map(
        (row) => [toBinaryString(row.name), row, row.dominantKey && keyFromWire(row.dominantKey)] as const,
      ) ?? [],
      traffic?.total,
    );
    clients.merge(traffic?.clients.map((row) => [row.name.toString(), row] as const) ?? [], traffic?.total);
  };
  const silentReplicas: string[] = [];
  await Promise.all([
    queries.ask(local.number, query, signal).then(add),
    ...peers.map((peer) =>
      router.links
        .sendTo(peer.clusterId, peer.address, query)
        .then(add, () => silentReplicas.push(peer.address)),
    ),
  ]);
  return {
    ...toWire(prefixes, clients, limit, 1, dominantShare),
    silentReplicas: silentReplicas.sort(),
    quotas: reports.quotas,
    heldBack: heldBack.largest(limit),
  };
}
