/** The snapshot from which the operator restores etcd. The way back also reads the expected leases and users from it, which saves a call for each. */

import { existsSync } from 'node:fs';
import { mkdtemp, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Client } from '@grpc/grpc-js';
import { MaintenanceService } from '../../gen/etcdserverpb/rpc.js';
import type { ReadableFile } from '../etcd-data/bolt-reader.js';
import { readable, withFile, writeVerified } from '../etcd-data/file.js';
import { readBack } from '../etcd-data/save.js';
import { streamCall } from '../rpc/channel.js';
import { describeSystemError } from '../runtime/errors.js';
import type { OpenFile } from '../runtime/files.js';
import type { Auth } from '../state/auth/auth.js';
import { MigrationError, type Endpoints } from './endpoints.js';
import { headerOf } from './reads.js';

export interface SnapshotContents {
  readonly bytes: number;
  readonly revision: number;
  readonly alarmIds: readonly string[];
  readonly grantedSeconds: ReadonlyMap<string, number>;
  readonly auth: Auth;
}

async function contentsOf(file: ReadableFile, signal: AbortSignal): Promise<SnapshotContents> {
  const { database, revision } = await readBack(file, signal);
  const leases = await database.leases();
  return {
    bytes: database.bolt.usedBytes,
    revision,
    alarmIds: await database.alarmIds(),
    grantedSeconds: new Map(leases.map(({ id, ttlSeconds }) => [id, ttlSeconds])),
    auth: await database.auth(),
  };
}

async function download(synod: Endpoints, channel: Client, handle: OpenFile): Promise<void> {
  // The call for a snapshot reports an expired token less clearly.
  await headerOf(synod);
  const { signal } = synod;
  for await (const { blob } of streamCall(channel, MaintenanceService.snapshot)({}, { signal }))
    await handle.appendFile(blob);
}

/** Returns undefined if the file does not exist, or is of another freeze. */
export async function savedSnapshot(
  path: string,
  alarmId: string,
  signal: AbortSignal,
): Promise<SnapshotContents | undefined> {
  if (!existsSync(path)) return undefined;
  const contents = await withFile(path, (file) => contentsOf(file, signal));
  return contents.alarmIds.includes(alarmId) ? contents : undefined;
}

/** Keeps the file of an earlier run, which may already be restored. @throws MigrationError */
export function saveSnapshot(synod: Endpoints, path: string, alarmId: string): Promise<SnapshotContents> {
  const verify = async (file: ReadableFile): Promise<SnapshotContents> => {
    const contents = await contentsOf(file, synod.signal);
    if (!contents.alarmIds.includes(alarmId))
      throw new MigrationError(`${path} is not a snapshot of this freeze`);
    return contents;
  };
  if (existsSync(path)) return withFile(path, verify);
  return synod.retry((channel) => writeVerified(path, (handle) => download(synod, channel, handle), verify));
}

/** Does the work of a save, into a file without a name. It has no alarm, so it must never be restored. */
export async function trySnapshot(synod: Endpoints, parent: string): Promise<SnapshotContents> {
  try {
    return await saveWithoutName(synod, parent);
  } catch (error) {
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    throw new MigrationError(`cannot save a snapshot in ${parent}: ${describeSystemError(error)}`);
  }
}

async function saveWithoutName(synod: Endpoints, parent: string): Promise<SnapshotContents> {
  const directory = await mkdtemp(join(parent, 'synod-migrate-'));
  const handle = await open(join(directory, 'snapshot'), 'ax+', 0o600).finally(() =>
    rm(directory, { recursive: true }),
  );
  try {
    await synod.retry(async (channel) => {
      await handle.truncate();
      await download(synod, channel, handle);
    });
    await handle.sync();
    return await contentsOf(await readable(handle), synod.signal);
  } finally {
    await handle.close();
  }
}
