import { Report, SpanResponse, Spans, UsagePart, type Level } from '../../gen/synod/group/v1/group.js';
import type { VotingBackend } from '../replica/service-backend.js';
import { Coordinator } from '../replica/shards/coordinator.js';
import { LoadMeter } from '../replica/shards/load-meter.js';
import { Cancellation } from '../runtime/cancellation.js';
import type { LeaseId } from '../state/mvcc/version.js';
import { shareOf } from '../state/shards/leases.js';
import { mapOf } from '../state/shards/map-versions.js';
import { Planner } from '../state/shards/planner.js';
import { internalCall } from './call/call.js';
import { toEtcdError } from './etcd/errors.js';
import type { EtcdServices } from './etcd/methods.js';
import { quotaReportOf } from './quotas/status.js';
import { searchOwnTrail } from './trail/members.js';
import { spaceOfGroup } from './usage/space.js';
import { trafficOfReplica } from './usage/traffic.js';
import { notSent } from './shards/group-stream.js';
import { needsLeader, noResponse, type ExecuteQuery, type GroupQueries } from './shards/queries.js';
import { SpanRequests } from './shards/span-requests.js';
import { Standing } from './shards/standing.js';

/** Starts the measuring and balancing of a replica, and returns what executes the queries that it receives. */
export function queryExecutor(
  replica: VotingBackend,
  queries: GroupQueries,
  { tasks, keyValues, watches, leases }: EtcdServices,
): ExecuteQuery {
  const { local } = queries;
  const spans = new SpanRequests(tasks, local, keyValues, watches.feed);
  local.eachSecond.add(() => {
    const value = local.sampler.take();
    if (value.requests > 0)
      local.tasks.start('report requests', () => queries.ask(local.number, { $case: 'sample', value }));
  });
  const standing = new Standing(local, queries.router.links);
  const meter = new LoadMeter(local, () => replica.view());
  const coordinator = new Coordinator(local, async (group, value) =>
    Report.decode(await queries.ask(group, { $case: 'level', value })),
  );

  async function level({ revision, compacted, wantsLoads }: Level): Promise<Report> {
    standing.onLevel();
    await local.close(revision);
    if (compacted > (local.sharding?.compacted ?? 0))
      await local.apply({ kind: { $case: 'compact', value: compacted } });
    return {
      revision: local.revision,
      loads: wantsLoads ? meter.loads() : [],
      silentGroups: [],
      quotas: [local.quotaUse],
    };
  }

  function renew(id: LeaseId): Promise<Uint8Array> {
    const ended = new Cancellation();
    return new Promise<Uint8Array>((send, end) =>
      leases.keepAlive(send, { ...internalCall(), signal: ended, end }).onMessage(id),
    ).finally(() => ended.abort());
  }

  function reportOfAll(): Report {
    const [map, { measurements }] = [mapOf(local.sharding), coordinator];
    return {
      revision: local.revision,
      loads: map.shards.flatMap((shard) => measurements.loadOf(shard) ?? []),
      silentGroups: [...measurements.silent],
      quotas: [...measurements.quotas.values()],
      isUneven: coordinator.isUneven(new Planner(map, measurements)),
    };
  }

  return async (query, signal) => {
    if (needsLeader(query) && !local.isLeader) throw notSent('this replica does not lead');
    switch (query.$case) {
      case 'span':
        return spans.execute(query.value, signal).catch((error: unknown) => {
          throw toEtcdError(error);
        });
      case 'barrier':
        return SpanResponse.encode({
          ...noResponse,
          revision: (await replica.frontend.read(false, { signal })).revision,
        }).finish();
      case 'renewal':
        return renew(query.value);
      case 'spansOfLease': {
        const lease = (await replica.frontend.read(false, { signal })).leases.get(query.value);
        return Spans.encode({ spans: lease ? [...shareOf(lease).spans] : [] }).finish();
      }
      case 'level':
        return Report.encode(await level(query.value)).finish();
      case 'sample':
        meter.add(query.value);
        return new Uint8Array();
      case 'balance':
        return Report.encode(reportOfAll()).finish();
      case 'quotas':
        await replica.frontend.read(false, { signal });
        return UsagePart.encode({
          space: undefined,
          traffic: undefined,
          quotas: quotaReportOf(local),
        }).finish();
      case 'space':
        return UsagePart.encode(await spaceOfGroup(replica, local, query.value, signal)).finish();
      case 'trailChanges':
      case 'trailTime':
        return searchOwnTrail(replica, query, signal);
      case 'traffic':
        return UsagePart.encode(await trafficOfReplica(tasks, query.value, local, signal)).finish();
    }
  };
}
