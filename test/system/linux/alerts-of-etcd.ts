/**
 * What etcd's standard alerts and dashboard ask of Prometheus, restated with the same metrics, windows and thresholds. The originals are
 * in `contrib/mixin` of etcd. As in `prometheus.ts`, a second stands for a minute wherever a test would have to wait.
 */

export interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly for: string;
  readonly annotations: { readonly summary: string };
}

const rule = (name: string, forSeconds: number, expr: string): Rule => ({
  alert: `etcd${name}`,
  expr,
  for: `${forSeconds}s`,
  annotations: { summary: name },
});

const p99 = (histogram: string, labels = ''): string =>
  `histogram_quantile(0.99, rate(${histogram}_seconds_bucket{${labels}}[5m]))`;

const failed =
  'grpc_code=~"DataLoss|DeadlineExceeded|FailedPrecondition|Internal|ResourceExhausted|Unavailable|Unknown"';
const callRate = (labels: string): string =>
  `sum by (instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{${labels}}[5m]))`;
const failedShare = `${callRate(failed)} / ${callRate('')}`;

const logSync = p99('etcd_disk_wal_fsync_duration');
const roundTrip = p99('etcd_network_peer_round_trip_time');
export const commitDelay = p99('etcd_disk_backend_commit_duration');
const totalBytes = 'etcd_mvcc_db_total_size_in_bytes';
const inUseBytes = 'etcd_mvcc_db_total_size_in_use_in_bytes';
const quotaBytes = 'etcd_server_quota_backend_bytes';
const leaderChanges = 'etcd_server_leader_changes_seen_total';

/** Where etcd has two severities under one name, the second has the suffix `Critical` here. */
export const etcdRules: readonly Rule[] = [
  rule(
    'MembersDown',
    20,
    'count by (job) (up == 0 or sum by (job, To) (rate(etcd_network_peer_sent_failures_total[2m])) > 0.01)',
  ),
  rule('InsufficientMembers', 3, '2 * sum by (job) (up) < count by (job) (up) + 1'),
  rule('NoLeader', 1, 'etcd_server_has_leader == 0'),
  rule('HighNumberOfLeaderChanges', 5, `increase(max by (job) (${leaderChanges})[15m:1s]) >= 4`),
  rule('HighNumberOfFailedGRPCRequests', 10, `${failedShare} > 0.01`),
  rule('HighNumberOfFailedGRPCRequestsCritical', 5, `${failedShare} > 0.05`),
  rule(
    'GRPCRequestsSlow',
    10,
    `${p99('grpc_server_handling', 'grpc_type="unary", grpc_method!="Defragment"')} > 0.15`,
  ),
  rule('MemberCommunicationSlow', 10, `${roundTrip} > 0.15`),
  rule('HighNumberOfFailedProposals', 15, 'rate(etcd_server_proposals_failed_total[15m]) > 5'),
  rule('HighFsyncDurations', 10, `${logSync} > 0.5`),
  rule('HighFsyncDurationsCritical', 10, `${logSync} > 1`),
  rule('HighCommitDurations', 10, `${commitDelay} > 0.25`),
  rule('DatabaseQuotaLowSpace', 10, `${totalBytes} / ${quotaBytes} > 0.95`),
  rule('ExcessiveDatabaseGrowth', 10, `predict_linear(${totalBytes}[4m], 240) > ${quotaBytes}`),
  rule(
    'DatabaseHighFragmentationRatio',
    10,
    `${totalBytes} > 2 * ${inUseBytes} and ${inUseBytes} > 100 * 2^20`,
  ),
];

function openStreams(service: string): string {
  const labels = `{grpc_service="etcdserverpb.${service}", grpc_type="bidi_stream"}`;
  return `sum(grpc_server_started_total${labels}) - sum(grpc_server_handled_total${labels})`;
}

/** The queries of both editions of the dashboard. */
export const etcdDashboardQueries: readonly string[] = [
  'sum(etcd_server_has_leader)',
  'sum(rate(grpc_server_started_total{grpc_type="unary"}[5m]))',
  `sum(rate(grpc_server_handled_total{grpc_type="unary", ${failed}}[5m]))`,
  openStreams('Watch'),
  openStreams('Lease'),
  totalBytes,
  logSync,
  commitDelay,
  roundTrip,
  'process_resident_memory_bytes',
  'sum(etcd_server_proposals_pending)',
  `changes(${leaderChanges}[1d])`,
  ...['failed', 'committed', 'applied'].map((stage) => `sum(rate(etcd_server_proposals_${stage}_total[5m]))`),
  ...['client_grpc_received', 'client_grpc_sent', 'peer_received', 'peer_sent'].map(
    (traffic) => `rate(etcd_network_${traffic}_bytes_total[5m])`,
  ),
];
