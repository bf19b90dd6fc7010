import { KVServiceService as keyValues } from '../../../gen/synod/kv/v1/kv.js';
import type { MethodContext } from '../../api/call/context.js';
import type { MethodTable } from '../../api/table.js';
import { inOneCluster } from '../../client/endpoints/cluster-binding.js';
import { Dispatcher } from '../../client/calls/dispatcher.js';
import type { ReplicaConnection } from '../../client/endpoints/endpoint-selector.js';
import { pipelineMethod } from '../../client/calls/pipeline-service.js';
import { Pipeline } from '../../client/calls/pipeline.js';
import { RoundRobinSelector } from '../../client/endpoints/round-robin-selector.js';
import type { OpenGroup } from '../../client/endpoints/shard-routes.js';
import { locateOver } from '../../client/endpoints/shard-service.js';
import { storeOver } from '../../client/store/service.js';
import { directKey } from '../../rpc/metadata.js';
import type { Clock } from '../../runtime/clock.js';
import type { Random } from '../../runtime/random.js';
import { clientId, type Request, type Result } from '../../state/operation.js';
import { ApiTransport, headersOf, type ClientEnds } from './api-transport.js';
import { etcdConnection, executeWithEtcd } from './etcd-connection.js';

/** Executes a request with the unary method of `KVService`. */
async function execute(table: MethodTable, request: Request, context: MethodContext): Promise<Result> {
  if (request.kind === 'open-session') {
    const opened = await table.call(keyValues.openSession, {}, context);
    return { kind: 'session-opened', clientId: clientId(opened.clientId) };
  }
  if (request.kind === 'close-session') {
    await table.call(keyValues.closeSession, request, context);
    return { kind: 'session-closed' };
  }
  const { operation, session } = request;
  const { kind } = operation;
  if (kind === 'get') return { kind, ...(await table.call(keyValues.get, operation, context)) };
  const write = { ...operation, session };
  if (kind === 'put-hash') return { kind, ...(await table.call(keyValues.putHash, write, context)) };
  await table.call(keyValues[kind], write, context);
  return { kind };
}

function connection(ends: ClientEnds, prefersEtcd: boolean, headers = {}): ReplicaConnection {
  const transport = new ApiTransport(ends);
  const call = transport.remote(
    'execute',
    async (request: Request, context) => {
      const { table, replica } = ends.api();
      const ofEtcd =
        prefersEtcd && replica.voting !== undefined ? executeWithEtcd(table, request, context) : undefined;
      const result = await (ofEtcd ?? execute(table, request, context));
      return { result, leader: replica.leaderAddress };
    },
    headers,
  );
  return {
    address: ends.to,
    execute: async (request, options) => {
      const { result, leader } = await call(request, options);
      if (leader !== undefined) options.onLeader?.(leader);
      return result;
    },
    ...(ends.hasEtcd && { store: etcdConnection(transport) }),
    close: () => undefined,
  };
}

/** The connection of a client in another language, which makes unary calls. */
export const clientConnection = (ends: ClientEnds): ReplicaConnection => connection(ends, false);

/** As `clientConnection`, for a client that puts and gets through the etcd API wherever it is offered. */
export const etcdClientConnection = (ends: ClientEnds): ReplicaConnection => connection(ends, true);

/** The connection of a clerk, which sends concurrent operations over Pipeline streams. */
export const clerkConnection = (ends: ClientEnds): ReplicaConnection => pipelineConnection(ends, undefined);

/** As `clerkConnection`, for a clerk that finds the groups of its keys by itself. */
export const directConnection = (ends: ClientEnds): ReplicaConnection => ({
  ...pipelineConnection(ends, 'true'),
  locate: locateOver(new ApiTransport(ends)),
  store: storeOver(new ApiTransport(ends)),
});

/** The selectors of a clerk for other groups. @param all the replicas of all groups */
export const groupSelectors =
  (
    home: readonly ClientEnds[],
    all: readonly ClientEnds[],
    clock: Clock,
    random: Random,
  ): OpenGroup<RoundRobinSelector> =>
  (group, isRelayed) => {
    const over = (connections: ReplicaConnection[], clusterId?: string): RoundRobinSelector =>
      new RoundRobinSelector(inOneCluster(connections, clock, clusterId), random);
    if (group === undefined) return over(home.map(clerkConnection));
    const { clusterId, clientAddresses } = group;
    if (isRelayed) return over(home.map((ends) => directConnection({ ...ends, sessionGroup: clusterId })));
    return over(all.filter(({ to }) => clientAddresses.includes(to)).map(directConnection), clusterId);
  };

function pipelineConnection(ends: ClientEnds, direct: 'true' | undefined): ReplicaConnection {
  const unary = clientConnection(ends);
  const transport = new ApiTransport(ends);
  const pipeline = new Pipeline(
    (clusterId) => transport.duplex(pipelineMethod, { ...headersOf({ clusterId }), [directKey]: direct }),
    ends.caller.clock,
  );
  const forKeys = connection(ends, false, { [directKey]: direct });
  const dispatcher = new Dispatcher(forKeys.execute, pipeline, ends.caller.clock);
  return {
    ...unary,
    execute: (request, options) =>
      (request.kind === 'operation' ? dispatcher : unary).execute(request, options),
  };
}
