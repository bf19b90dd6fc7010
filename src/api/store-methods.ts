import type { ServiceBackend } from '../replica/service-backend.js';
import type { AccessControl } from './access/access-control.js';
import { importMethod } from './admin/import.js';
import { adminMethods } from './admin/methods.js';
import { etcdMethods, type EtcdSettings } from './etcd/methods.js';
import { keyValueMethods } from './kv/methods.js';
import type { OperationObserver } from './kv/pipeline.js';
import type { Method } from './method.js';
import { saveAllGroups } from './shards/backup.js';
import { exchangeMethod } from './shards/exchange-service.js';
import { groupCalls } from './shards/group-calls.js';
import type { ConnectToGroup } from './shards/links.js';
import { shardMethods } from './shards/methods.js';
import { GroupQueries, type ExecuteQuery } from './shards/queries.js';
import { queryExecutor } from './shards/query-executor.js';
import { isRouted, routedMethods } from './shards/routed-methods.js';
import { Router } from './shards/router.js';

export interface StoreMethodsOptions {
  readonly replica: ServiceBackend;
  readonly access: AccessControl | undefined;
  /** Undefined for an engine without the etcd API. */
  readonly etcd: EtcdSettings | undefined;
  readonly operations?: OperationObserver | undefined;
  /** Without it, the replica offers no shards. */
  readonly connectToGroup?: ConnectToGroup | undefined;
}

export interface StoreMethods {
  readonly methods: readonly Method[];
  /** For the other groups. They check no rights, so they belong at the peer address. */
  readonly peerMethods: readonly Method[];
  /** Undefined without the etcd API. */
  readonly watches: { readonly count: number; readonly routed: { readonly heldMs: number } } | undefined;
}

/** All methods that clients call on a replica, in a real process and in a simulated one. */
export function storeMethods({
  replica,
  access,
  etcd,
  operations,
  connectToGroup,
}: StoreMethodsOptions): StoreMethods {
  const router = replica.group && connectToGroup && new Router(replica.group, connectToGroup);
  const queries = router && new GroupQueries(router, (query, signal) => execute(query, signal));
  const ofEtcd = etcd && etcdMethods(replica, access, etcd, queries);
  const ofKeyValues = keyValueMethods(replica, access, operations, router);
  const others = [
    ...adminMethods(replica),
    ...(ofEtcd ? [importMethod(replica, access), ...ofEtcd.methods] : []),
  ];
  const watches = ofEtcd?.watches;
  if (!router || !queries || !ofEtcd)
    return { methods: [...ofKeyValues, ...others], peerMethods: [], watches };
  const execute: ExecuteQuery = queryExecutor(replica, queries, ofEtcd);
  router.local.saveAll = (signal) => saveAllGroups(replica, queries, signal);
  const group = { replica, execute, local: router.local, hasAccessFile: access?.file !== undefined };
  others.push(...shardMethods(group, queries));
  return {
    methods: [...ofKeyValues, ...routedMethods(others, router)],
    peerMethods: [
      exchangeMethod(router.local, groupCalls(group, [...ofKeyValues, ...others.filter(isRouted)], access)),
    ],
    watches,
  };
}
