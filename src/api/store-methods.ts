import type { ServiceBackend } from '../replica/service-backend.js';
import type { AccessControl } from './access/access-control.js';
import { importMethod } from './admin/import.js';
import { adminMethods } from './admin/methods.js';
import { etcdMethods, type EtcdSettings } from './etcd/methods.js';
import { keyValueMethods } from './kv/methods.js';
import type { OperationObserver } from './kv/pipeline.js';
import type { Method } from './method.js';

export interface StoreMethodsOptions {
  readonly replica: ServiceBackend;
  readonly access: AccessControl | undefined;
  /** Undefined for an engine without the etcd API. */
  readonly etcd: EtcdSettings | undefined;
  readonly operations?: OperationObserver | undefined;
}

export interface StoreMethods {
  readonly methods: readonly Method[];
  /** Undefined without the etcd API. */
  readonly watches: { readonly count: number } | undefined;
}

/** All methods that clients call on a replica, in a real process and in a simulated one. */
export function storeMethods({ replica, access, etcd, operations }: StoreMethodsOptions): StoreMethods {
  const ofEtcd = etcd && etcdMethods(replica, access, etcd);
  return {
    methods: [
      ...keyValueMethods(replica, access, operations),
      ...adminMethods(replica),
      ...(ofEtcd ? [importMethod(replica, access), ...ofEtcd.methods] : []),
    ],
    watches: ofEtcd?.watches,
  };
}
