import {
  AuthService as authService,
  ClusterService as clusterService,
  MaintenanceService as maintenanceService,
} from '../../../gen/etcdserverpb/rpc.js';
import { logCallError } from '../../replica/call-errors.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { AccessControl } from '../access/access-control.js';
import { Caller } from '../caller.js';
import { responseStream, unary, type Method, type Traits } from '../method.js';
import { AuthApi } from './auth.js';
import { ClusterApi, type UrlSchemes } from './cluster.js';
import { MaintenanceApi } from './maintenance.js';
import { etcdSnapshot } from './snapshot.js';

/** The methods of the etcd API that use no keys. */
export function operatorMethods(
  replica: ServiceBackend,
  access: AccessControl | undefined,
  schemes: UrlSchemes,
  traits: Omit<Traits, 'permission'>,
): Method[] {
  const admin: Traits = { ...traits, permission: 'admin' };
  const user: Traits = { ...traits, permission: 'user' };
  const anyone: Traits = { ...traits, permission: 'none' };
  const maintenance = new MaintenanceApi(replica);
  const cluster = new ClusterApi(replica, schemes);
  const auth = new AuthApi(replica, access?.isToken);
  const { authStatus, authenticate, ...userManagement } = authService;
  return [
    unary(maintenanceService.status, user, () => maintenance.status()),
    unary(maintenanceService.alarm, user, (request, context) =>
      maintenance.alarm(request, Caller.of(replica, access, context, 'one')),
    ),
    unary(maintenanceService.defragment, admin, () => maintenance.defragment()),
    unary(maintenanceService.hash, admin, () => maintenance.hash()),
    unary(maintenanceService.hashKv, admin, (request) => maintenance.hashKv(request)),
    unary(maintenanceService.moveLeader, admin, (request) => maintenance.moveLeader(request)),
    unary(maintenanceService.downgrade, admin, (request) => maintenance.downgrade(request)),
    responseStream(maintenanceService.snapshot, admin, async function* (_request, { signal }) {
      try {
        yield* etcdSnapshot(replica.save(signal));
      } catch (error) {
        throw logCallError(error);
      }
    }),

    unary(clusterService.memberList, user, (request, context) =>
      cluster.memberList(request, Caller.of(replica, access, context, 'one')),
    ),
    unary(clusterService.memberAdd, admin, (request, { signal }) => cluster.memberAdd(request, signal)),
    unary(clusterService.memberUpdate, admin, (request, { signal }) => cluster.memberUpdate(request, signal)),
    unary(clusterService.memberRemove, admin, (request, { signal }) => cluster.memberRemove(request, signal)),
    unary(clusterService.memberPromote, admin, (request, { signal }) =>
      cluster.memberPromote(request, signal),
    ),

    // etcd clients log in with these two.
    unary(authStatus, anyone, () => auth.status()),
    unary(authenticate, anyone, (request) => auth.authenticate(request)),
    ...Object.values(userManagement).map((method) =>
      unary<unknown, never>(method, admin, () => auth.refuse()),
    ),
  ];
}
