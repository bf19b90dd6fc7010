import type { ServiceDefinition } from '@grpc/grpc-js';
import * as etcd from '../../../gen/etcdserverpb/rpc.js';
import { HealthService } from '../../../gen/grpc/health/v1/health.js';
import { ServerReflectionService } from '../../../gen/grpc/reflection/v1/reflection.js';
import { ServerReflectionService as AlphaReflectionService } from '../../../gen/grpc/reflection/v1alpha/reflection.js';
import { AccessServiceService, ImportServiceService } from '../../../gen/synod/admin/v1/admin.js';
import { BackupServiceService } from '../../../gen/synod/backup/v1/backup.js';
import { GroupServiceService } from '../../../gen/synod/group/v1/group.js';
import { InspectServiceService } from '../../../gen/synod/inspect/v1/inspect.js';
import { KVServiceService } from '../../../gen/synod/kv/v1/kv.js';
import { MembersServiceService } from '../../../gen/synod/members/v1/members.js';
import { OmniPaxosPeerServiceService } from '../../../gen/synod/omnipaxos/v1/omnipaxos.js';
import * as once from '../../../gen/synod/once/v1/once.js';
import { PaxosPeerServiceService } from '../../../gen/synod/paxos/v1/paxos.js';
import { PeerServiceService } from '../../../gen/synod/peer/v1/peer.js';
import { QuotaServiceService } from '../../../gen/synod/quota/v1/quota.js';
import { ShardServiceService } from '../../../gen/synod/shard/v1/shard.js';
import { SnapshotServiceService } from '../../../gen/synod/snapshot/v1/snapshot.js';
import { TrailServiceService } from '../../../gen/synod/trail/v1/trail.js';
import { UsageServiceService } from '../../../gen/synod/usage/v1/usage.js';
import { ViewServiceService } from '../../../gen/synod/view/v1/view.js';
import { ElectionService } from '../../../gen/v3electionpb/v3election.js';
import { LockService } from '../../../gen/v3lockpb/v3lock.js';
import type { Method } from './transport.js';

const services: readonly ServiceDefinition[] = [
  ...[etcd.KVService, etcd.WatchService, etcd.LeaseService, etcd.ClusterService, etcd.MaintenanceService],
  ...[etcd.AuthService, ElectionService, LockService, ImportServiceService, AccessServiceService],
  once.KVService,
  once.LeaseService,
  ...[HealthService, ServerReflectionService, AlphaReflectionService],
  ...[KVServiceService, InspectServiceService, MembersServiceService, SnapshotServiceService],
  ...[PeerServiceService, PaxosPeerServiceService, OmniPaxosPeerServiceService],
  ...[
    BackupServiceService,
    ViewServiceService,
    ShardServiceService,
    GroupServiceService,
    UsageServiceService,
    QuotaServiceService,
    TrailServiceService,
  ],
];

/** The generated definition of a method. Handlers often have codecs of their own, which work in one direction only. */
export function methodAt(path: string): Method {
  const method = services
    .flatMap((service) => Object.values(service))
    .find((candidate) => candidate.path === path);
  if (method === undefined) throw new Error(`the method ${path} has no generated definition`);
  return method;
}
