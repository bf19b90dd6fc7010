import { getHeapStatistics } from 'node:v8';
import { heapLimitBytes } from '../../nodejs/memory.js';
import { AggregatorRegistry } from 'prom-client';
import type { Space } from '../../replica/service-backend.js';
import type { PeerStatus, ReplicaStatus } from '../../replica/status.js';
import { expiriesOf } from '../../tls/credentials.js';
import type { Backups } from '../../backup/schedule.js';
import { buildInfo } from '../../bootstrap/build-info.js';
import type { ReplicaTls } from '../tls.js';
import type { CallCounters, MethodCounters } from './call-counters.js';
import { etcdMetrics, type EtcdMetricSources } from './etcd-metrics.js';
import { counter, gauge, histogram, type Family } from './families.js';
import type { LogTimes } from './log-times.js';
import { queueMetrics } from './queue-metrics.js';
import { hiddenLabels, prefixLabel, prefixQuotaMetrics } from './quota-metrics.js';
import { shardMetrics } from './shard-metrics.js';
import { trailMetrics } from './trail-metrics.js';
import { trialMetrics } from './trial.js';
import { holdsLeases } from '../../state/messages/changeover.js';
import { hasAlarm, usedBytes } from '../../state/quotas/quota.js';
import type { ReadView } from '../../state/reads/read-view.js';

export interface MetricSources extends EtcdMetricSources {
  readonly feed?: { readonly heldMs: number } | undefined;
  readonly backups: Backups | undefined;
  readonly tls: Pick<ReplicaTls, 'clients' | 'peers'>;
  /** Whether the scraper may learn the prefixes that have quotas. */
  readonly showsPrefixes: boolean;
}

/** The present metrics in the text format of Prometheus. */
export async function metricsPage(
  sources: MetricSources,
): Promise<{ readonly type: string; readonly text: string }> {
  const status = sources.replica.status();
  const view = sources.replica.view();
  const { trail, group } = sources.replica.voting ?? {};
  const labelOf = sources.showsPrefixes ? prefixLabel : hiddenLabels(view.administration.quotas);
  const families = [
    ...callMetrics(sources.calls),
    ...logMetrics(status, sources.times),
    ...queueMetrics(sources.replica.queue, labelOf),
    ...trailMetrics(trail),
    ...clusterMetrics(status),
    ...stateMetrics(status, sources.replica.voting && view, sources.watches),
    ...quotaMetrics(sources.replica.space, view),
    ...prefixQuotaMetrics(group?.options.state, labelOf),
    ...diskMetrics(status, sources),
    certificateMetric(sources),
    ...backupMetrics(sources),
    ...shardMetrics(group, sources.feed?.heldMs),
    ...trialMetrics(view.administration),
    ...processMetrics(status),
    ...etcdMetrics(status, sources),
  ];
  // The only way to pass buckets that are already counted to prom-client.
  const registry = AggregatorRegistry.aggregate([
    families.map((family) => ({ ...family, aggregator: 'first' })),
  ]);
  return { type: registry.contentType, text: await registry.metrics() };
}

/** By number, and spelled as in the metrics of etcd. */
const codeNames = (
  'OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists PermissionDenied ResourceExhausted ' +
  'FailedPrecondition Aborted OutOfRange Unimplemented Internal Unavailable DataLoss Unauthenticated'
).split(' ');

/** Reported from 0 on, because `rate` misses the first value of a series. */
const usualCodes = ['OK', 'DeadlineExceeded', 'ResourceExhausted', 'Internal', 'Unavailable'];

/** Reported before their first call, so that the dashboards have data for an idle cluster. All methods would be too many series. */
const usualMethods = ['Range', 'Put', 'DeleteRange', 'Txn', 'Watch', 'LeaseKeepAlive'];

const isReported = ({ service, method, started }: MethodCounters): boolean =>
  started > 0 || (service.startsWith('etcdserverpb.') && usualMethods.includes(method));

function callMetrics({ methods }: CallCounters): Family[] {
  const used = methods.filter(isReported);
  const labels = ({ service, method, type }: MethodCounters) => ({
    grpc_service: service,
    grpc_method: method,
    grpc_type: type,
  });
  const ended = used.flatMap((method) =>
    codeNames
      .map((name, code) => [{ ...labels(method), grpc_code: name }, method.ended[code]] as const)
      .filter(([{ grpc_code: name }, count]) => count !== 0 || usualCodes.includes(name)),
  );
  return [
    counter(
      'grpc_server_started_total',
      'Total number of client RPCs started.',
      used.map((method) => [labels(method), method.started]),
    ),
    counter(
      'grpc_server_handled_total',
      'Total number of client RPCs completed, regardless of success or failure.',
      ended,
    ),
    histogram(
      'grpc_server_handling_seconds',
      'Latency of client RPCs, without intended waits such as that for a lock.',
      used.map((method) => [labels(method), method.durationsMs]),
    ),
  ];
}

const logMetrics = ({ log }: ReplicaStatus, times: LogTimes): Family[] => [
  gauge('synod_queued_commands', 'Number of commands waiting to be proposed.', log.queuedCommands),
  gauge('synod_queued_bytes', 'Total size of the commands waiting to be proposed.', log.queuedBytes),
  histogram('synod_queue_seconds', 'Time spent in the queue, sampled once per batch.', times.queueMs),
  histogram('synod_agree_seconds', 'Time from proposing a batch to applying it.', times.agreeMs),
  histogram('synod_apply_seconds', 'Time to apply a batch.', times.applyMs),
  histogram('synod_batch_commands', 'Number of commands per applied batch.', times.batchCommands),
  gauge('synod_applied_slot', 'Last applied slot, or -1 if none.', log.applied ?? -1),
  gauge('synod_last_slot', 'Highest accepted or decided slot, or -1 if none.', log.max ?? -1),
  gauge('synod_floor_slot', 'Lowest slot that is not compacted.', log.floor),
  gauge('synod_held_slots', 'Number of slots held in memory.', log.held),
];

function clusterMetrics({
  id,
  serving,
  leader,
  view,
  voters,
  peers,
  refusals,
  log,
}: ReplicaStatus): Family[] {
  const ofPeers = (read: (peer: PeerStatus) => number | boolean | undefined) =>
    peers.filter((peer) => peer.id !== id).map((peer) => [{ peer: peer.id }, read(peer)] as const);
  const reached = voters?.ids.filter((voter) => peers.some((peer) => peer.id === voter && peer.inContact));
  const current = reached?.filter((voter) => peers.every((peer) => peer.id !== voter || !peer.behindMs));
  const behindSlots = Math.max(0, ...peers.map(({ applied = -1 }) => applied - (log.applied ?? -1)));
  return [
    gauge('synod_serving', 'Whether the replica can serve clients.', serving),
    gauge(
      'synod_leading',
      'Whether the replica is the leader or the primary.',
      leader?.replica === id || view?.role === 'primary',
    ),
    gauge(
      'synod_leader_round',
      "Round of the leader's ballot, or the view number.",
      leader?.ballot?.round ?? view?.viewNumber,
    ),
    counter(
      'synod_late_heartbeats_total',
      'Total number of heartbeats received after their round ended.',
      leader?.lateHeartbeats,
    ),
    gauge(
      'synod_has_backup',
      'Whether the current primary-backup view has a backup.',
      view === undefined ? undefined : view.backup !== undefined,
    ),
    gauge('synod_voters', 'Number of voting members.', voters?.ids.length),
    gauge('synod_voters_in_contact', 'Number of reachable voters, including this replica.', reached?.length),
    gauge(
      'synod_voters_current',
      'Number of reachable voters that keep up with this replica.',
      current?.length,
    ),
    gauge('synod_voters_settled', 'Whether the last membership change has completed.', voters?.isSettled),
    gauge('synod_behind_slots', 'Number of slots this replica lags behind its peers.', behindSlots),
    gauge(
      'synod_peer_slow',
      'Whether a majority of the voters finds the peer slow.',
      peers
        .filter((peer) => peer.id !== id)
        .map(({ id: peer, slowCause = '' }) => [{ peer, cause: slowCause }, slowCause !== ''] as const),
    ),
    gauge(
      'synod_peer_diverged',
      'Whether the peer has stopped because its state differs from that of a majority.',
      ofPeers((peer) => peer.diverged === true),
    ),
    gauge(
      'synod_peer_in_contact',
      'Whether the peer is reachable.',
      ofPeers((peer) => peer.inContact),
    ),
    gauge(
      'synod_peer_silence_seconds',
      'Time since the last message from the peer.',
      ofPeers(({ lastHeardMsAgo: ms }) => ms && ms / 1000),
    ),
    counter(
      'synod_peer_refusals_total',
      'Total number of rejected peer messages.',
      [...refusals.values()].reduce((a, b) => a + b, 0),
    ),
  ];
}

const stateMetrics = (
  status: ReplicaStatus,
  versions: ReadView | undefined,
  watches: MetricSources['watches'],
): Family[] => [
  gauge('synod_keys', 'Number of keys.', status.keyCount),
  gauge('synod_revision', 'Current revision of the store.', versions?.revision),
  gauge('synod_history_bytes', 'Total size of superseded key versions.', versions?.historyBytes),
  gauge('synod_sessions', 'Number of open client sessions.', status.openSessions),
  gauge('synod_leases', 'Number of leases.', versions?.leases.size),
  gauge(
    'synod_leases_held',
    'Whether the leases from etcd are held until a migration is confirmed.',
    versions && holdsLeases(versions.administration),
  ),
  gauge('synod_watches', 'Number of client watches on this replica.', watches),
  counter(
    'synod_digest_checks_total',
    'Total number of checkpoint digests compared with a majority.',
    Object.entries(status.digestChecks ?? {}).map(([result, count]) => [{ result }, count]),
  ),
  gauge(
    'synod_digest_agreed_slot',
    'Slot of the last checkpoint on which a majority agrees, or -1 if none.',
    status.agreedCheckpoint?.slot ?? -1,
  ),
];

const quotaMetrics = ({ limits }: Space, view: ReadView): Family[] => [
  gauge('synod_quota_bytes', 'Quota of keys, values and leases, or 0 if none.', limits?.quotaBytes),
  gauge('synod_quota_used_bytes', 'Size that counts against the quota.', limits && usedBytes(view)),
  gauge('synod_no_space_alarm', 'Whether the alarm NOSPACE rejects writes.', limits && hasAlarm(limits)),
];

const diskMetrics = ({ storage }: ReplicaStatus, { times, disk, replica }: MetricSources): Family[] => [
  histogram('synod_sync_seconds', 'Time to write and sync a log frame.', times.syncMs),
  gauge(
    'synod_sync_running_seconds',
    'Duration of the sync in progress, or 0 if none.',
    times.runningSyncMs / 1000,
  ),
  histogram(
    'synod_state_commit_seconds',
    'Time of a background commit to the state file.',
    times.stateCommitMs,
  ),
  gauge('synod_log_bytes', 'Size of the log on disk.', storage?.logBytes ?? 0),
  gauge('synod_snapshot_bytes', 'Size of the newest snapshot.', storage?.snapshotBytes ?? 0),
  gauge(
    'synod_disk_full',
    'Whether writes are rejected because the disk is full.',
    storage?.hasSpace === false,
  ),
  gauge(
    'synod_disk_hanging',
    'Whether an operation in the data directory hangs.',
    replica.voting?.diskHealth.isHanging === true,
  ),
  gauge(
    'synod_disk_wait_seconds',
    'Age of the oldest running operation in the data directory.',
    (replica.voting?.diskHealth.waitMs ?? 0) / 1000,
  ),
  gauge('synod_disk_free_bytes', 'Available space for the data directory.', disk?.freeBytes),
  gauge('synod_disk_size_bytes', 'Size of the file system of the data directory.', disk?.sizeBytes),
];

const backupMetrics = ({ backups }: MetricSources): Family[] => [
  gauge(
    'synod_backup_timestamp_seconds',
    'Time of the newest verified backup, in seconds since the Unix epoch, or 0 if none.',
    backups && backups.lastMs / 1000,
  ),
  gauge(
    'synod_backup_interval_seconds',
    'Interval between scheduled backups.',
    backups && backups.options.intervalMs / 1000,
  ),
  gauge(
    'synod_archive_timestamp_seconds',
    'Latest time to which the archive can restore, in seconds since the Unix epoch, or 0 if none.',
    backups?.options.archive ? (backups.restorable?.timeMs ?? 0) / 1000 : undefined,
  ),
  gauge(
    'synod_backup_hanging',
    'Whether an operation in the backup directory hangs.',
    backups?.watch.isHanging,
  ),
  counter('synod_backup_failures_total', 'Total number of scheduled backups that failed.', backups?.failures),
];

function certificateMetric({ tls }: MetricSources): Family {
  const values = (['clients', 'peers'] as const).flatMap((listener) => {
    const credentials = tls[listener]?.files.inUse;
    if (credentials === undefined) return [];
    return Object.entries(expiriesOf(credentials)).map(
      ([certificate, ms]) => [{ listener, certificate }, ms && ms / 1000] as const,
    );
  });
  return gauge(
    'synod_certificate_expiry_timestamp_seconds',
    'Expiry time of a certificate in use, in seconds since the Unix epoch.',
    values,
  );
}

/** The default metrics of prom-client would keep a timer running every 10 ms. */
function processMetrics({ id, engine, clusterId, stateVersion }: ReplicaStatus): Family[] {
  const { version, commit, maxStateVersion } = buildInfo;
  const { user, system } = process.cpuUsage();
  const heap = getHeapStatistics();
  return [
    gauge('synod_info', 'Always 1.', [[{ replica: id, engine, cluster_id: clusterId, version }, 1]]),
    gauge('synod_build_info', 'Always 1.', [[{ version, commit, max_state_version: maxStateVersion }, 1]]),
    gauge('synod_state_version', 'State version that the replica uses.', stateVersion),
    counter('process_cpu_seconds_total', 'Total user and system CPU time.', (user + system) / 1e6),
    gauge('process_resident_memory_bytes', 'Resident memory size.', process.memoryUsage.rss()),
    gauge(
      'process_start_time_seconds',
      'Start time of the process, in seconds since the Unix epoch.',
      Math.round(performance.timeOrigin / 1000),
    ),
    gauge('nodejs_heap_size_used_bytes', 'Heap size in use.', heap.used_heap_size),
    gauge(
      'nodejs_heap_size_total_bytes',
      'Heap size, including the unused parts of its pages.',
      heap.total_heap_size,
    ),
    gauge(
      'nodejs_heap_size_limit_bytes',
      'Heap size limit; the process exits if it is exceeded.',
      heapLimitBytes(),
    ),
    counter(
      'nodejs_eventloop_active_seconds_total',
      'Total time the main thread was busy.',
      performance.eventLoopUtilization().active / 1000,
    ),
  ];
}
