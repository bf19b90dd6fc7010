import { getHeapStatistics } from 'node:v8';
import { AggregatorRegistry } from 'prom-client';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { PeerStatus, ReplicaStatus } from '../../replica/status.js';
import { expiriesOf } from '../../tls/credentials.js';
import { version } from '../defaults.js';
import type { ReplicaTls } from '../tls.js';
import type { CallCounters, MethodCounters } from './call-counters.js';
import { counter, gauge, histogram, type Family } from './families.js';
import type { LogTimes } from './log-times.js';
import type { ReadView } from '../../state/read-view.js';

export interface MetricSources {
  readonly replica: Pick<ServiceBackend, 'status' | 'view'>;
  readonly calls: CallCounters;
  readonly times: LogTimes;
  readonly watches: number | undefined;
  readonly tls: Pick<ReplicaTls, 'clients' | 'peers'>;
  readonly disk: { readonly freeBytes: number; readonly sizeBytes: number } | undefined;
}

/** The present metrics in the text format of Prometheus. */
export async function metricsPage(
  sources: MetricSources,
): Promise<{ readonly type: string; readonly text: string }> {
  const status = sources.replica.status();
  const view = sources.replica.view();
  const families = [
    ...callMetrics(sources.calls),
    ...logMetrics(status, sources.times),
    ...clusterMetrics(status),
    ...stateMetrics(status, view.isAvailable ? view : undefined, sources.watches),
    ...diskMetrics(status, sources),
    certificateMetric(sources),
    ...processMetrics(status),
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

function callMetrics({ methods }: CallCounters): Family[] {
  const used = methods.filter(({ started }) => started > 0);
  const labels = ({ service, method }: MethodCounters) => ({ grpc_service: service, grpc_method: method });
  const ended = used.flatMap((method) =>
    codeNames
      .map((name, code) => [{ ...labels(method), grpc_code: name }, method.ended[code]] as const)
      .filter(([{ grpc_code: name }, count]) => count !== 0 || usualCodes.includes(name)),
  );
  return [
    counter(
      'grpc_server_started_total',
      'Calls of clients that have begun.',
      used.map((method) => [labels(method), method.started]),
    ),
    counter('grpc_server_handled_total', 'Calls of clients that have ended.', ended),
    histogram(
      'grpc_server_handling_seconds',
      'Time from the start of a call to its end.',
      used.map((method) => [labels(method), method.durationsMs]),
    ),
  ];
}

const logMetrics = ({ log }: ReplicaStatus, times: LogTimes): Family[] => [
  gauge('synod_queued_commands', 'Commands that wait for a batch.', log.queuedCommands),
  gauge('synod_queued_bytes', 'Size of the commands that wait for a batch.', log.queuedBytes),
  histogram('synod_queue_seconds', 'Wait for a batch, of one command in each batch.', times.queueMs),
  histogram('synod_agree_seconds', 'Time from the proposal of a batch to its apply.', times.agreeMs),
  histogram('synod_apply_seconds', 'Time to apply a batch.', times.applyMs),
  histogram('synod_batch_commands', 'Commands in an applied batch.', times.batchCommands),
  gauge('synod_applied_slot', 'Last applied slot; -1 before the first.', log.applied ?? -1),
  gauge('synod_last_slot', 'Highest accepted or decided slot; -1 before the first.', log.max ?? -1),
  gauge('synod_floor_slot', 'Lowest slot that is not compacted.', log.floor),
  gauge('synod_held_slots', 'Slots in memory.', log.held),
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
  const behindSlots = Math.max(0, ...peers.map(({ applied = -1 }) => applied - (log.applied ?? -1)));
  return [
    gauge('synod_serving', 'Whether the replica can serve clients.', serving),
    gauge(
      'synod_leading',
      'Whether it is the leader or the primary.',
      leader?.replica === id || view?.role === 'primary',
    ),
    gauge(
      'synod_leader_round',
      "Round of the leader's ballot, or the view number.",
      leader?.ballot?.round ?? view?.viewNumber,
    ),
    counter(
      'synod_late_heartbeats_total',
      'Heartbeats that arrived after their round.',
      leader?.lateHeartbeats,
    ),
    gauge(
      'synod_has_backup',
      'Whether the view of primary-backup has a backup.',
      view === undefined ? undefined : view.backup !== undefined,
    ),
    gauge('synod_voters', 'Members that vote.', voters?.ids.length),
    gauge('synod_voters_in_contact', 'Voters that the replica reaches, itself included.', reached?.length),
    gauge('synod_voters_settled', 'Whether the last change of the voters has ended.', voters?.isSettled),
    gauge('synod_behind_slots', 'Slots that a peer has applied and this replica has not.', behindSlots),
    gauge(
      'synod_peer_in_contact',
      'Whether the replica reaches a peer.',
      ofPeers((peer) => peer.inContact),
    ),
    gauge(
      'synod_peer_silence_seconds',
      'Time since the last message of a peer.',
      ofPeers(({ lastHeardMsAgo: ms }) => ms && ms / 1000),
    ),
    counter(
      'synod_peer_refusals_total',
      'Rejected messages of peers.',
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
  gauge('synod_revision', 'Revision of the store.', versions?.revision),
  gauge('synod_history_bytes', 'Size of the earlier versions of keys.', versions?.historyBytes),
  gauge('synod_sessions', 'Open sessions of clients.', status.openSessions),
  gauge('synod_leases', 'Leases in the store.', versions?.leases.size),
  gauge('synod_watches', 'Watches of clients at this replica.', watches),
  counter(
    'synod_digest_checks_total',
    'Checkpoints whose digest was compared with those of a majority.',
    Object.entries(status.digestChecks ?? {}).map(([result, count]) => [{ result }, count]),
  ),
  gauge(
    'synod_digest_agreed_slot',
    'Last checkpoint whose digest a majority shares; -1 before the first.',
    status.agreedCheckpoint?.slot ?? -1,
  ),
];

const diskMetrics = ({ storage }: ReplicaStatus, { times, disk }: MetricSources): Family[] => [
  histogram('synod_sync_seconds', 'Time to write and sync a frame of the log.', times.syncMs),
  gauge('synod_sync_running_seconds', 'Age of the running sync; 0 without one.', times.runningSyncMs / 1000),
  gauge('synod_log_bytes', 'Size of the log on disk.', storage?.logBytes ?? 0),
  gauge('synod_snapshot_bytes', 'Size of the newest snapshot.', storage?.snapshotBytes ?? 0),
  gauge('synod_disk_full', 'Whether writes are refused for lack of space.', storage?.hasSpace === false),
  gauge('synod_disk_free_bytes', 'Available space for the data directory.', disk?.freeBytes),
  gauge('synod_disk_size_bytes', 'Size of the file system of the data directory.', disk?.sizeBytes),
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
    'End of a certificate in use, as Unix time.',
    values,
  );
}

/** The default metrics of prom-client would keep a timer running every 10 ms. */
function processMetrics({ id, engine, clusterId }: ReplicaStatus): Family[] {
  const { user, system } = process.cpuUsage();
  const heap = getHeapStatistics();
  return [
    gauge('synod_info', 'Always 1.', [[{ replica: id, engine, cluster_id: clusterId, version }, 1]]),
    counter('process_cpu_seconds_total', 'Processor time.', (user + system) / 1e6),
    gauge('process_resident_memory_bytes', 'Resident memory.', process.memoryUsage.rss()),
    gauge(
      'process_start_time_seconds',
      'Start of the process, as Unix time.',
      Math.round(performance.timeOrigin / 1000),
    ),
    gauge('nodejs_heap_size_used_bytes', 'Used heap.', heap.used_heap_size),
    gauge('nodejs_heap_size_limit_bytes', 'Heap size at which the process ends.', heap.heap_size_limit),
    counter(
      'nodejs_eventloop_active_seconds_total',
      'Time in which the main thread was busy.',
      performance.eventLoopUtilization().active / 1000,
    ),
  ];
}
