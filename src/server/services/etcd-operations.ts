import {
  AuthService as authDefinition,
  ClusterService as clusterDefinition,
  MaintenanceService as maintenanceDefinition,
} from '../../../gen/etcdserverpb/rpc.js';
import type { AccessControl } from '../../api/access/access-control.js';
import { AuthApi } from '../../api/etcd/auth.js';
import { ClusterApi, type UrlSchemes } from '../../api/etcd/cluster.js';
import { toEtcdError } from '../../api/etcd/errors.js';
import { MaintenanceApi } from '../../api/etcd/maintenance.js';
import { logCallError } from '../../replica/call-errors.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { serveReplyStream, serveUnary, type HandlerHooks, type ServedMethod } from '../../rpc/handlers.js';
import type { Server } from '../../rpc/server.js';
import { requestedCluster } from '../../rpc/status.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { etcdSnapshot } from './etcd-snapshot.js';

/** Names of the services for the operators of etcd. */
export const etcdOperatorServices = ['etcdserverpb.Maintenance', 'etcdserverpb.Cluster', 'etcdserverpb.Auth'];

/** Serves the parts of the etcd API that do not use keys. */
export function serveEtcdOperations(
  server: Server,
  backend: ServiceBackend,
  access: AccessControl | undefined,
  schemes: UrlSchemes,
  clock: Clock,
  hooks: HandlerHooks,
): void {
  const serve = <Request, Reply>(
    method: ServedMethod<Request, Reply>,
    handler: (request: Request, signal: CancelSignal) => Reply | Promise<Reply>,
  ) => serveUnary(server, method, async (request: Request, { signal }) => handler(request, signal), hooks);

  const maintenance = new MaintenanceApi(backend, clock);
  serve(maintenanceDefinition.status, () => maintenance.status());
  serve(maintenanceDefinition.alarm, (request) => maintenance.alarm(request));
  serve(maintenanceDefinition.defragment, () => maintenance.defragment());
  serve(maintenanceDefinition.hash, () => maintenance.hash());
  serve(maintenanceDefinition.hashKv, (request) => maintenance.hashKv(request));
  serve(maintenanceDefinition.moveLeader, (request) => maintenance.moveLeader(request));
  serve(maintenanceDefinition.downgrade, (request) => maintenance.downgrade(request));
  serveReplyStream(
    server,
    maintenanceDefinition.snapshot,
    async function* (_request, { signal }) {
      try {
        yield* etcdSnapshot(backend.save(signal));
      } catch (error) {
        throw toEtcdError(logCallError(error));
      }
    },
    hooks,
  );

  const cluster = new ClusterApi(backend, schemes);
  serveUnary(
    server,
    clusterDefinition.memberList,
    async (request, { signal, call }) => {
      const barrier = { kind: 'read', ranges: [], isSerializable: false } as const;
      try {
        return await cluster.memberList(request, () =>
          backend.execute(barrier, signal, requestedCluster(call.metadata), call.socket),
        );
      } catch (error) {
        throw toEtcdError(error);
      }
    },
    hooks,
  );
  serve(clusterDefinition.memberAdd, (request, signal) => cluster.memberAdd(request, signal));
  serve(clusterDefinition.memberUpdate, (request, signal) => cluster.memberUpdate(request, signal));
  serve(clusterDefinition.memberRemove, (request, signal) => cluster.memberRemove(request, signal));
  serve(clusterDefinition.memberPromote, (request, signal) => cluster.memberPromote(request, signal));

  const auth = new AuthApi(backend, access?.isToken);
  const { authStatus, authenticate, ...others } = authDefinition;
  serve(authStatus, () => auth.status());
  serve(authenticate, (request) => auth.authenticate(request));
  for (const method of Object.values(others)) serve<unknown, never>(method, () => auth.refuse());
}
