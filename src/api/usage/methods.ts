import type { UsageQuery } from '../../../gen/synod/group/v1/group.js';
import { UsageServiceService as service, type SpaceRequest } from '../../../gen/synod/usage/v1/usage.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { withPrefix } from '../../state/mvcc/key-range.js';
import { spanOf } from '../../state/mvcc/spans.js';
import { firstCursor } from '../../state/usage/space.js';
import { rightsOf, type Call } from '../call/call.js';
import type { Traits } from '../call/context.js';
import { closedToClients } from '../call/errors.js';
import { checkCopyAccess } from '../call/permissions.js';
import { untimed } from '../call/untimed.js';
import { toEtcdError } from '../etcd/errors.js';
import { unary, type Method } from '../call/method.js';
import { withVisibleQuotas } from '../quotas/status.js';
import type { GroupQueries } from '../shards/queries.js';
import { spaceOfCluster } from './space.js';
import { trafficOfCluster } from './traffic.js';

const rowsLimit = 1000;

const limitOf = ({ limit }: SpaceRequest): number => Math.min(limit || rowsLimit, rowsLimit);

/** The service `synod.usage.v1.UsageService`. */
export function usageMethods(replica: ServiceBackend, queries: GroupQueries): Method[] {
  function checkAccess(call: Call): void {
    const { administration } = replica;
    checkCopyAccess(call, administration);
    queries.router.checkInCluster();
    if (administration.isImporting && administration.source?.isProven !== true)
      throw closedToClients(administration);
  }
  /** Other replicas check no permissions, so they get only the ranges that the client may read. */
  function queryOf({ depth, ...request }: SpaceRequest, call: Call): UsageQuery {
    checkAccess(call);
    const [prefix, user] = [toBinaryString(request.prefix), rightsOf(call)?.checkRead([])];
    const ranges = user === undefined ? [withPrefix(prefix)] : [...user.read.within(withPrefix(prefix))];
    return {
      ...firstCursor,
      prefix,
      depth,
      spans: ranges.map(spanOf),
      user: user?.isAdmin === false ? user.name : undefined,
    };
  }
  const traits: Traits = { permission: 'user', recheck: 'after-barrier', waitsForLeader: true };
  return [
    unary(service.space, traits, (request, call) => {
      const query = queryOf(request, call);
      return untimed(call, () => spaceOfCluster(queries, query, limitOf(request), call.signal)).then(
        (space) => {
          // The scan reads the store as it changes.
          checkAccess(call);
          return withVisibleQuotas(space, call, toBinaryString(request.prefix));
        },
        (error: unknown) => {
          throw toEtcdError(error);
        },
      );
    }),
    unary(service.traffic, traits, async (request, call) => {
      const query = queryOf(request, call);
      const traffic = await untimed(call, () =>
        trafficOfCluster(queries, query, limitOf(request), call.signal),
      );
      return withVisibleQuotas(traffic, call, toBinaryString(request.prefix));
    }),
  ];
}
