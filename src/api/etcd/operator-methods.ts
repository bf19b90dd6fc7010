import {
  ClusterService as clusterService,
  MaintenanceService as maintenanceService,
} from '../../../gen/etcdserverpb/rpc.js';
import { logCallError } from '../../replica/requests/call-errors.js';
import type { VotingBackend } from '../../replica/service-backend.js';
import type { Clock } from '../../runtime/clock.js';
import { BackupTurns } from '../admin/backup-turns.js';
import { barrier, frontendFor, rightsOf, type Call, type CalledReplica } from '../call/call.js';
import { callerOf } from '../call/caller.js';
import type { Traits } from '../call/context.js';
import { checkCopyAccess, confirmRights } from '../call/permissions.js';
import { untimed } from '../call/untimed.js';
import { responseStream, unary, type Method } from '../call/method.js';
import { note } from '../call/trail-events.js';
import { ClusterApi, type MemberSettings } from './cluster.js';
import { alarmAction, MaintenanceApi, type AlarmCaller } from './maintenance.js';
import { encodeSnapshotResponse, etcdSnapshot } from './snapshot.js';

const snapshotCodec = { ...maintenanceService.snapshot, responseSerialize: encodeSnapshotResponse };

/** The methods of the etcd API that use no keys. */
export function operatorMethods(
  replica: VotingBackend,

  { schemes, listings, clock }: MemberSettings & { readonly clock: Clock },
  traits: Omit<Traits, 'permission'>,
): Method[] {
  const admin: Traits = { ...traits, permission: 'admin' };
  const localAdmin: Traits = { ...admin, recheck: 'before-response' };
  const user: Traits = { ...traits, permission: 'user' };
  const maintenance = new MaintenanceApi(replica);
  const cluster = new ClusterApi(replica, schemes, listings);
  const backups = new BackupTurns(clock, replica.memoryPlan);
  return [
    unary(maintenanceService.status, user, () => maintenance.status()),
    unary(maintenanceService.alarm, user, (request, call) =>
      maintenance.alarm(
        request,
        alarmCaller(replica, { ...call, waitsForOutcome: call.clusterId === undefined }),
      ),
    ),
    unary(maintenanceService.defragment, localAdmin, () => maintenance.defragment()),
    unary(maintenanceService.hash, localAdmin, (_request, { signal }) => maintenance.hash(signal)),
    unary(maintenanceService.hashKv, localAdmin, (request, { signal }) =>
      maintenance.hashKv(request, signal),
    ),
    unary(maintenanceService.moveLeader, admin, (request, call) =>
      untimed(call, () => maintenance.moveLeader(request, call.signal)),
    ),
    unary(maintenanceService.downgrade, localAdmin, (request) => maintenance.downgrade(request)),
    responseStream(snapshotCodec, localAdmin, async function* (_request, call) {
      note('download', call);
      try {
        yield* backups.run(etcdSnapshot(replica, call.signal, clock), call);
      } catch (error) {
        throw logCallError(error);
      }
    }),

    unary(clusterService.memberList, user, (request, call) =>
      cluster.memberList(request, () => barrier(call, replica)),
    ),
    unary(clusterService.memberAdd, admin, (request, call) => {
      checkCopyAccess(call, replica.administration);
      return cluster.memberAdd(request, call.signal, callerOf(call));
    }),
    unary(clusterService.memberUpdate, admin, (request, call) =>
      cluster.memberUpdate(request, call.signal, callerOf(call)),
    ),
    unary(clusterService.memberRemove, admin, (request, call) =>
      untimed(call, () => cluster.memberRemove(request, call.signal, callerOf(call))),
    ),
    unary(clusterService.memberPromote, admin, (request, call) =>
      untimed(call, () => cluster.memberPromote(request, call.signal, callerOf(call))),
    ),
  ];
}

const alarmCaller = (replica: CalledReplica, call: Call): AlarmCaller => ({
  checkAdmin: (action) => rightsOf(call)?.checkMethod(action, 'admin'),
  barrier: () => barrier(call, replica),
  async setAlarm(command) {
    await confirmRights(call, replica, (rights) => rights.checkMethod(alarmAction, 'admin'));
    await frontendFor(call, replica).propose({ ...command, caller: callerOf(call) }, call);
  },
});
