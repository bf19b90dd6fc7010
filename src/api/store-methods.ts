import type { UpgradePhase } from '../replica/membership/closed-phase.js';
import type { AllGroups, ReadAllGroups, ServiceBackend, VotingBackend } from '../replica/service-backend.js';
import type { AccessControl } from './access/access-control.js';
import { importMethod } from './admin/import.js';
import { BackupTurns } from './admin/backup-turns.js';
import { adminMethods } from './admin/methods.js';
import { taskRunner } from './call/pipeline.js';
import { AuthApi } from './etcd/auth.js';
import { KeyValueApi } from './etcd/kv.js';
import { LeaseApi } from './etcd/lease.js';
import { LockKeys } from './etcd/lock-keys.js';
import { etcdMethods, type EtcdServices, type EtcdSettings } from './etcd/methods.js';
import { defaultWatchSettings } from './etcd/watch-settings.js';
import { WatchApi } from './etcd/watch.js';
import { keyValueMethods } from './kv/methods.js';
import type { OperationObserver } from './kv/pipeline.js';
import type { Method } from './call/method.js';
import { quotaMethods } from './quotas/methods.js';
import { readAllGroups } from './shards/backup.js';
import { CopyMemory } from './call/copy-memory.js';
import { exchangeMethod } from './shards/exchange-service.js';
import { followChanges } from './shards/follow-changes.js';
import { groupCalls } from './shards/group-calls.js';
import type { ConnectToGroup } from './shards/links.js';
import { shardMethods } from './shards/methods.js';
import { LinkedGroups } from './shards/other-groups.js';
import { GroupQueries, type ExecuteQuery } from './shards/queries.js';
import { queryExecutor } from './query-executor.js';
import { RoutedFeed } from './shards/routed-feed.js';
import { Router } from './shards/router.js';
import { SpreadLeases } from './shards/spread-leases.js';
import { SpreadLockKeys } from './shards/spread-locks.js';
import { trailMethods } from './trail/methods.js';
import { usageMethods } from './usage/methods.js';

export interface StoreMethodsOptions {
  readonly replica: ServiceBackend;
  readonly access: AccessControl | undefined;
  readonly etcd: EtcdSettings;
  readonly operations?: OperationObserver | undefined;
  /** Without it, the replica offers no shards. */
  readonly connectToGroup?: ConnectToGroup | undefined;
}

export interface StoreMethods {
  readonly methods: readonly Method[];
  /** For the other groups. They check no rights, so they belong at the peer address. */
  readonly peerMethods: readonly Method[];
  /** Undefined without the etcd API. */
  readonly watches: { readonly count: number } | undefined;
  /** Undefined without shards. */
  readonly feed?: { readonly heldMs: number };
  /** Undefined without shards. */
  readonly allGroups?: AllGroups;
}

/** The calls of these services belong to group 1. */
const rootServices =
  /^\/(etcdserverpb\.(Lease|Auth)|synod\.admin\.v1\.AccessService|synod\.shard\.v1\.ShardService|synod\.quota\.v1\.QuotaService)\//;
const keyServices = /^\/(etcdserverpb\.KV|synod\.kv\.v1\.KVService)\//;

/** All methods that clients call on a replica, in a real process and in a simulated one. */
export function storeMethods(options: StoreMethodsOptions): StoreMethods {
  const { replica, operations } = options;
  if (replica.voting !== undefined)
    return whileOpen(replica.voting.phase, votingMethods(replica.voting, options));
  const methods = [...keyValueMethods(replica, taskRunner(replica), operations), ...adminMethods(replica)];
  return { methods, peerMethods: [], watches: undefined };
}

/** Closes all methods, to clients and to other groups, until the replica has a state version that this release serves. */
function whileOpen(phase: UpgradePhase, all: StoreMethods): StoreMethods {
  const gated = (method: Method): Method => ({ ...method, phase });
  return { ...all, methods: all.methods.map(gated), peerMethods: all.peerMethods.map(gated) };
}

function votingMethods(
  replica: VotingBackend,
  { access, etcd, operations, connectToGroup }: StoreMethodsOptions,
): StoreMethods {
  const { memoryPlan } = replica;
  const router =
    connectToGroup && new Router(replica.group, connectToGroup, new CopyMemory(memoryPlan, etcd.clock));
  const queries = router && new GroupQueries(router, (query, signal) => execute(query, signal));
  const groups = queries && new LinkedGroups(replica, queries);
  const tasks = taskRunner(replica, groups);
  const readAll: ReadAllGroups | undefined = queries && ((signal) => readAllGroups(replica, queries, signal));
  const methods = [
    ...keyValueMethods(replica, tasks, operations),
    ...adminMethods(replica, new BackupTurns(etcd.clock, memoryPlan), readAll),
  ];

  const { clock, random } = etcd;
  const watchSettings = {
    ...defaultWatchSettings,
    inHeapLimitBytes: memoryPlan.bytesFor('watchedChanges'),
    ...etcd.watches,
  };
  const routedFeed = queries && new RoutedFeed(queries, replica, clock, watchSettings);
  const watches = new WatchApi(replica, clock, watchSettings, routedFeed);
  const { feed } = watches;
  const services: EtcdServices = {
    tasks,
    watches,
    keyValues: new KeyValueApi(replica, clock, memoryPlan),
    leases: groups
      ? new SpreadLeases(groups.leases, replica, tasks, clock, random)
      : new LeaseApi(replica, tasks, clock, random),
    lockKeys: queries ? new SpreadLockKeys(queries, tasks, feed) : new LockKeys(tasks, feed),
    auth: new AuthApi(replica, access, tasks, router),
  };
  methods.push(importMethod(replica), ...etcdMethods(replica, services, etcd));
  methods.push(...quotaMethods(tasks, replica.group, queries));
  if (!queries || !groups || !routedFeed || !readAll) return { methods, peerMethods: [], watches };

  const { local } = queries;
  const execute: ExecuteQuery = queryExecutor(replica, queries, services);
  const group = { replica, execute, local, hasAccessFile: access?.file !== undefined };
  methods.push(
    ...shardMethods(group, queries),
    ...usageMethods(replica, queries),
    ...trailMethods(replica, queries),
  );
  const passedOn = methods.filter(({ path }) => keyServices.test(path) || rootServices.test(path));
  return {
    methods: methods.map((method) =>
      rootServices.test(method.path) ? { ...method, passOn: groups.passOn } : method,
    ),
    peerMethods: [exchangeMethod(local, groupCalls(group, passedOn, access))],
    watches,
    feed: routedFeed,
    allGroups: { readAll, followChanges: followChanges(tasks, routedFeed, queries) },
  };
}
