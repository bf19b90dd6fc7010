import { getHeapStatistics } from 'node:v8';
import { isLearner } from '../../api/etcd/cluster.js';
import { memberNumber } from '../../api/etcd/header.js';
import { apiVersion, databaseSize, leaderOf } from '../../api/etcd/maintenance.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { ReplicaStatus } from '../../replica/status.js';
import type { ByteCounter } from '../../rpc/byte-counter.js';
import type { CallCounters } from './call-counters.js';
import type { CommitTimes } from './commit-times.js';
import { counter, gauge, histogram, type Family, type Labels } from './families.js';
import type { LogTimes } from './log-times.js';
import type { PeerCounters } from './peer-counters.js';

export interface EtcdMetricSources {
  readonly replica: Pick<ServiceBackend, 'status' | 'view' | 'space' | 'queue' | 'voting'>;
  readonly calls: CallCounters;
  readonly times: LogTimes;
  readonly commits: CommitTimes;
  readonly watches: number | undefined;
  readonly peers: PeerCounters;
  readonly disk: { readonly freeBytes: number; readonly sizeBytes: number } | undefined;
  readonly bytes: Readonly<Record<'clients' | 'peers', ByteCounter>>;
}

const hexId = ({ clusterId }: ReplicaStatus, id: number): string => memberNumber(clusterId, id).toString(16);

function serverMetrics(status: ReplicaStatus, { calls, peers }: EtcdMetricSources): Family[] {
  const { id, log, serving, voters } = status;
  const requests = (type: string): [Labels, number] => [
    { type, client_api_version: 'unknown' },
    calls.methods.reduce((sum, method) => sum + (method.type.endsWith(type) ? method.started : 0), 0),
  ];
  const appliedSlots = (log.applied ?? -1) + 1;
  const committedSlots = Math.max(appliedSlots, ...status.peers.map(({ applied = -1 }) => applied + 1));
  return [
    gauge('etcd_server_has_leader', 'Whether the replica can serve clients.', serving),
    gauge('etcd_server_is_leader', 'Whether the replica is the leader.', leaderOf(status) === id),
    gauge('etcd_server_is_learner', 'Whether the replica is a learner.', isLearner(voters, id)),
    counter(
      'etcd_server_leader_changes_seen_total',
      'Total number of new leaders seen.',
      peers.leaderChanges,
    ),
    gauge('etcd_server_id', 'Always 1.', [[{ server_id: hexId(status, id) }, 1]]),
    gauge('etcd_server_version', 'Always 1.', [[{ server_version: apiVersion }, 1]]),
    counter(
      'etcd_server_proposals_failed_total',
      'Total number of writes that timed out or found no leader.',
      calls.failedWrites,
    ),
    gauge('etcd_server_proposals_pending', 'Number of commands waiting to be proposed.', log.queuedCommands),
    counter(
      'etcd_server_proposals_committed_total',
      'Total number of slots that any replica has applied.',
      committedSlots,
    ),
    counter(
      'etcd_server_proposals_applied_total',
      'Total number of slots that this replica has applied.',
      appliedSlots,
    ),
    counter(
      'etcd_server_client_requests_total',
      'Total number of client RPCs.',
      ['unary', 'stream'].map(requests),
    ),
  ];
}

function storeMetrics({ keyCount }: ReplicaStatus, sources: EtcdMetricSources): Family[] {
  const { replica, times, commits, watches, disk } = sources;
  const store = replica.voting?.view();
  const quotaBytes = replica.space.limits?.quotaBytes ?? 0;
  const { totalBytes, inUseBytes } = databaseSize(replica.view(), quotaBytes);
  // The alerts divide by the quota, so the place of the store stands in for a missing one.
  const capacityBytes = store?.history.hasStateFile ? disk?.sizeBytes : getHeapStatistics().heap_size_limit;
  return [
    gauge(
      'etcd_server_quota_backend_bytes',
      'Quota, or without one the size of the disk or heap that holds the store.',
      quotaBytes || capacityBytes,
    ),
    gauge(
      'etcd_mvcc_db_total_size_in_bytes',
      'Size in use, plus what a defragmentation would free.',
      totalBytes,
    ),
    gauge('etcd_mvcc_db_total_size_in_use_in_bytes', 'Size that counts against the quota.', inUseBytes),
    gauge('etcd_debugging_mvcc_keys_total', 'Number of keys.', keyCount),
    gauge('etcd_debugging_mvcc_current_revision', 'Current revision of the store.', store?.revision),
    gauge('etcd_debugging_mvcc_compact_revision', 'Revision of the last compaction.', store?.compactRevision),
    gauge('etcd_debugging_mvcc_watcher_total', 'Number of client watches on this replica.', watches),
    histogram('etcd_disk_wal_fsync_duration_seconds', 'Time to write and sync a log frame.', times.syncMs),
    histogram(
      'etcd_disk_backend_commit_duration_seconds',
      'Time for which a commit to the state file held back writes.',
      commits.delaysMs,
    ),
  ];
}

function networkMetrics(status: ReplicaStatus, { peers, bytes }: EtcdMetricSources): Family[] {
  const others = status.peers
    .filter(({ id }) => id !== status.id)
    .map(({ id }) => ({ labels: { To: hexId(status, id) }, ...peers.of(id) }));
  return [
    histogram(
      'etcd_network_peer_round_trip_time_seconds',
      'Round-trip time of Hello messages.',
      others.map(({ labels, roundTripsMs }) => [labels, roundTripsMs]),
    ),
    counter(
      'etcd_network_peer_sent_failures_total',
      'Total number of Hello messages that failed.',
      others.map(({ labels, failures }) => [labels, failures]),
    ),
    counter(
      'etcd_network_peer_sent_bytes_total',
      'Total bytes sent to peers.',
      bytes.peers.total('bytesWritten'),
    ),
    counter(
      'etcd_network_peer_received_bytes_total',
      'Total bytes received from peers.',
      bytes.peers.total('bytesRead'),
    ),
    counter(
      'etcd_network_client_grpc_sent_bytes_total',
      'Total bytes sent to clients.',
      bytes.clients.total('bytesWritten'),
    ),
    counter(
      'etcd_network_client_grpc_received_bytes_total',
      'Total bytes received from clients.',
      bytes.clients.total('bytesRead'),
    ),
  ];
}

/** The metrics that etcd's standard alerts and dashboard use. */
export const etcdMetrics = (status: ReplicaStatus, sources: EtcdMetricSources): Family[] =>
  status.engine === 'primary-backup'
    ? []
    : [serverMetrics, storeMetrics, networkMetrics].flatMap((group) => group(status, sources));
