/** What an operator does about a full quota. */
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  KVService,
  MaintenanceService,
} from '../../../gen/etcdserverpb/rpc.js';
import { put, remove } from '../../api/etcd/etcd-client.js';
import { attempt, Rejection } from './connection.js';
import { dataPrefix } from './data.js';
import { endOf } from './draws.js';
import type { Load } from './load.js';

export const markerKey = `${dataPrefix}0/marker`;

export async function disarmAlarms({ cluster }: Load): Promise<void> {
  for (const { connection } of cluster.replicas) {
    const listed = await attempt(
      connection.call(MaintenanceService.alarm, {
        action: AlarmAction.GET,
        memberID: 0n,
        alarm: AlarmType.NONE,
      }),
    );
    for (const alarm of listed?.alarms ?? [])
      await connection.send(MaintenanceService.alarm, { ...alarm, action: AlarmAction.DEACTIVATE }).drain();
  }
}

/** Deletes the history and all keys but the data. */
export async function freeSpace(load: Load): Promise<void> {
  load.verdict.note('freeing space');
  await load.send(KVService.deleteRange, remove('\0', dataPrefix));
  await load.send(KVService.deleteRange, remove(endOf(dataPrefix), '\0'));
  await load.send(KVService.compact, { revision: await load.revision(), physical: false });
  await disarmAlarms(load);
}

/** Writes a key among the data, also if the quota is full, and returns its revision. */
export function writeMarker(load: Load): Promise<bigint> {
  return load.verdict.until('a put succeeds', async () => {
    try {
      const { header } = await load.nextConnection().call(KVService.put, put(markerKey, ''));
      return header?.revision;
    } catch (error) {
      if (error instanceof Rejection && error.message.includes('space exceeded')) await freeSpace(load);
      throw error;
    }
  });
}
