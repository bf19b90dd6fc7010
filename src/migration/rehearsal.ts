import { MaintenanceService } from '../../gen/etcdserverpb/rpc.js';
import type { ApplyResponse } from '../../gen/synod/admin/v1/admin.js';
import type { EtcdDatabase } from '../etcd-data/database.js';
import { loadDatabase } from '../etcd-data/load.js';
import { usableHeapBytes } from '../nodejs/memory.js';
import type { StateFileOptions } from '../replica/state-file/incoming.js';
import { StateKeeper } from '../replica/state-file/keeper.js';
import { fromBinaryString } from '../runtime/bytes.js';
import { errorMessage } from '../runtime/errors.js';
import { defaultSessionParameters } from '../state/limits.js';
import { KeyValueStateMachine } from '../state/machine.js';
import { liveBytesOf } from '../state/mvcc/version.js';
import { usedBytes } from '../state/quotas/quota.js';
import { checkTwoClusters } from './addresses.js';
import { foreignAlarm } from './alarm.js';
import { timeComparison } from './compare.js';
import { accessObstacle, checkSource, silentRelay, type FenceOptions } from './conditions.js';
import { importStateOf } from './copy.js';
import { MigrationError, Refusal, type Endpoints } from './endpoints.js';
import { targetObstacle } from './target.js';
import { clusterIdOf, grantedSecondsOf, leaseIdsOf } from './reads.js';
import { withSnapshot } from './source.js';

export interface Rehearsal {
  readonly figures: Readonly<Record<string, number>>;
  /** What would make the migration fail. */
  readonly obstacles: string[];
  /** What would be left behind, or could not be checked. */
  readonly notes: string[];
}

function* keysOf({ versions }: KeyValueStateMachine): Generator<{ key: Buffer; bytes: number }> {
  const all = versions.backend.frozen().range({ key: '\0', end: '\0' }, { revision: versions.revision });
  for (const version of all) yield { key: fromBinaryString(version.key), bytes: liveBytesOf(version) };
}

/** Times the reads of a changeover. Open ranges could make etcd build huge responses, so the converted keys divide them. */
async function timeReads(etcd: Endpoints, state: KeyValueStateMachine): Promise<number> {
  const keysMs = await timeComparison(etcd, keysOf(state));
  const startMs = performance.now();
  await grantedSecondsOf(etcd, await leaseIdsOf(etcd));
  return Math.round(keysMs + performance.now() - startMs);
}

async function convert(
  state: KeyValueStateMachine,
  database: EtcdDatabase,
  scratch: StateFileOptions,
  signal: AbortSignal,
): Promise<Rehearsal> {
  const obstacles: string[] = [];
  const notes = [
    'member ids, alarms and login tokens are not copied, and each lease starts with its full time to live',
  ];
  const keeper = new StateKeeper({ ...scratch, state });
  const onStep = async (): Promise<void> => {
    signal.throwIfAborted();
    if (keeper.isDue) await keeper.commit();
    if (!keeper.isInCharge && usedBytes(state.versions) + state.historyBytes > usableHeapBytes() / 2)
      throw new RangeError('the data does not fit into memory; raise --max-old-space-size in NODE_OPTIONS');
  };
  await loadDatabase(state, database, onStep).catch((error: unknown) => obstacles.push(errorMessage(error)));
  const { revision, compactRevision, leases } = state.versions;
  if (compactRevision > (await database.compactRevision()))
    notes.push(`the history before revision ${compactRevision} exceeds its limit, and would be compacted`);
  const { users, roles } = state.administration.auth;
  const figures = {
    ...{ revision, keys: state.store.size, leases: leases.size, users: users.size, roles: roles.size },
    ...{
      snapshotBytes: database.bolt.usedBytes,
      quotaUsedBytes: usedBytes(state.versions),
      historyBytes: state.historyBytes,
    },
  };
  return { figures, obstacles, notes };
}

/** Converts the data in this process, and times the reads of a changeover. Changes neither cluster. */
export async function rehearse(options: FenceOptions, scratch: StateFileOptions): Promise<Rehearsal> {
  const { etcd, synod, onProgress } = options;
  await checkTwoClusters(options);
  const startMs = performance.now();
  const { figures, obstacles, notes, auth, times } = await withSnapshot(
    etcd,
    (bytes) => onProgress({ phase: 'downloading', bytes }),
    async (database) => {
      const copy = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
      const converted = await convert(copy, database, scratch, etcd.signal);
      const users = await database.auth();
      const convertMs = Math.round(performance.now() - startMs);
      // A failed conversion leaves only a part of the keys, which cannot divide the reads.
      const reads = converted.obstacles.length > 0 ? {} : { compareMs: await timeReads(etcd, copy) };
      return { ...converted, auth: users, times: { convertMs, ...reads } };
    },
  );
  let state: ApplyResponse | undefined;
  try {
    state = await importStateOf(synod);
    const obstacle = targetObstacle(state);
    if (obstacle !== undefined) obstacles.push(obstacle);
    const lockOut = await accessObstacle(options, state, auth);
    if (lockOut !== undefined) obstacles.push(lockOut);
    obstacles.push(...state.silentRelays.map(silentRelay));
    const { dbSizeQuota } = await synod.call(MaintenanceService.status, {});
    if (dbSizeQuota > 0n && dbSizeQuota < (figures['quotaUsedBytes'] ?? 0))
      obstacles.push(`the data exceeds Synod's quota of ${dbSizeQuota} bytes`);
  } catch (error) {
    if (!(error instanceof MigrationError)) throw error;
    if (error.code === 'UNIMPLEMENTED')
      obstacles.push(`--endpoints leads to no Synod that can import (${error.message})`);
    else if (
      error instanceof Refusal ||
      error.code === 'UNAUTHENTICATED' ||
      error.code === 'PERMISSION_DENIED'
    )
      obstacles.push(error.message);
    else notes.push(`the target was not checked (${error.message})`);
  }
  const findings = await checkSource(options, state, await clusterIdOf(etcd));
  obstacles.push(...findings.obstacles);
  notes.push(...findings.warnings);
  const alarm = await foreignAlarm(etcd, state?.changeover?.alarmId);
  if (alarm !== undefined) obstacles.push(alarm);
  return { figures: { ...figures, ...times }, obstacles, notes };
}
