// The fence is etcd's alarm CORRUPT. It is replicated, survives restarts, and stops puts, deletions, compactions, and the grant and expiry
// of leases. Reads, keep-alives and changes of users continue. These are the only calls of a migration that change etcd.

import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  LeaseService,
  MaintenanceService,
  type AlarmMember,
} from '../../gen/etcdserverpb/rpc.js';
import { MigrationError, type Endpoints } from './endpoints.js';

async function changeAlarm(etcd: Endpoints, action: AlarmAction, alarmId: string): Promise<void> {
  await etcd.call(MaintenanceService.alarm, { action, memberID: BigInt(alarmId), alarm: AlarmType.CORRUPT });
}

export const raiseAlarm = (etcd: Endpoints, alarmId: string): Promise<void> =>
  changeAlarm(etcd, AlarmAction.ACTIVATE, alarmId);

/** Is safe only after Synod has responded that the attempt with this alarm can never finish. */
export const clearAlarm = (etcd: Endpoints, alarmId: string): Promise<void> =>
  changeAlarm(etcd, AlarmAction.DEACTIVATE, alarmId);

async function alarmsOf(etcd: Endpoints): Promise<AlarmMember[]> {
  const request = { action: AlarmAction.GET, memberID: 0n, alarm: AlarmType.NONE };
  return (await etcd.call(MaintenanceService.alarm, request)).alarms;
}

const isFence = ({ alarm, memberID }: AlarmMember, alarmId: string | undefined): boolean =>
  alarm === AlarmType.CORRUPT && String(memberID) === alarmId;

export const hasAlarm = async (etcd: Endpoints, alarmId: string): Promise<boolean> =>
  (await alarmsOf(etcd)).some((alarm) => isFence(alarm, alarmId));

/** Describes an alarm other than the given one; undefined if there is none. */
export async function foreignAlarm(etcd: Endpoints, alarmId?: string): Promise<string | undefined> {
  const found = (await alarmsOf(etcd)).find((alarm) => !isFence(alarm, alarmId));
  if (found === undefined) return undefined;
  const name = found.alarm === AlarmType.CORRUPT ? 'CORRUPT' : 'NOSPACE';
  return `etcd has the alarm ${name} for member ${found.memberID}, which this migration has not raised; see \`etcdctl alarm list\``;
}

/**
 * Describes why the fence with this id does not hold at a member; undefined if it holds.
 * @param isWeak whether the member can list the alarm without enforcing it. It logs each probe of that as a failed request.
 */
export async function lapseOf(
  member: Endpoints,
  alarmId: string,
  isWeak: boolean,
): Promise<string | undefined> {
  if (!(await hasAlarm(member, alarmId))) return "etcd's alarm was disarmed";
  return !isWeak || (await rejectsWrites(member))
    ? undefined
    : 'another alarm of etcd, such as NOSPACE, has ended the fence';
}

/** A server can list an alarm without enforcing it. No lease has the id 0, so this attempt changes nothing in either case. */
export async function rejectsWrites(etcd: Endpoints): Promise<boolean> {
  try {
    await etcd.call(LeaseService.leaseRevoke, { ID: 0n });
    return false;
  } catch (error) {
    if (!(error instanceof MigrationError)) throw error;
    if (error.code === 'NOT_FOUND') return false;
    if (error.message.includes('corrupt cluster')) return true;
    throw error;
  }
}
