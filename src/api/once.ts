import { KVService as keyValues, LeaseService as leases } from '../../gen/synod/once/v1/once.js';
import { invalidArgument } from '../replica/requests/call-errors.js';
import { requestIdKey, requestStartKey } from '../rpc/metadata.js';
import type { Endpoint } from './call/pipeline.js';

const oncePaths: ReadonlyMap<string, string> = new Map(
  [...Object.values(keyValues), ...Object.values(leases)].map(({ path }) => [
    path.replace('synod.once.v1', 'etcdserverpb'),
    path,
  ]),
);

/** Returns the same method under its name in once.proto, if it has one. Other groups and the trail see etcd's name. */
export function onceEndpointOf(endpoint: Endpoint): Endpoint | undefined {
  const path = oncePaths.get(endpoint.path);
  if (path === undefined || endpoint.kind !== 'unary') return undefined;
  return {
    ...endpoint,
    path,
    handle(request, context, respond, fail) {
      const { metadata } = context;
      // The client relies on them, so a proxy that drops them must not go unnoticed.
      if (metadata.get(requestIdKey) && metadata.get(requestStartKey))
        endpoint.handle(request, context, respond, fail);
      else
        fail(
          invalidArgument('BAD_REQUEST', `${path} needs the metadata ${requestIdKey} and ${requestStartKey}`),
        );
    },
  };
}
