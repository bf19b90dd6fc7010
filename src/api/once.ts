import { KVService as keyValues, LeaseService as leases } from '../../gen/synod/once/v1/once.js';
import type { AccessControl } from './access/access-control.js';
import { endpointOf, type Endpoint } from './call/pipeline.js';
import type { Method } from './call/method.js';

export const etcdPathOf = (path: string): string => path.replace('synod.once.v1', 'etcdserverpb');

const oncePaths: ReadonlyMap<string, string> = new Map(
  [...Object.values(keyValues), ...Object.values(leases)].map(({ path }) => [etcdPathOf(path), path]),
);

/** Returns the same method under its name in once.proto, if it has one. Other groups and the trail see etcd's name. */
export function onceEndpointOf(method: Method, access: AccessControl | undefined): Endpoint | undefined {
  const path = oncePaths.get(method.path);
  return path === undefined ? undefined : { ...endpointOf({ ...method, needsStart: true }, access), path };
}
