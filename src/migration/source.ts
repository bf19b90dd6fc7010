import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Metadata, type Client } from '@grpc/grpc-js';
import {
  AuthService,
  KVService,
  MaintenanceService,
  WatchCreateRequest,
  WatchService,
  type WatchRequest,
  type WatchResponse,
} from '../../gen/etcdserverpb/rpc.js';
import { EtcdDatabase } from '../etcd-data/database.js';
import { readable } from '../etcd-data/file.js';
import { changeFromEtcd } from '../etcd-data/messages.js';
import { CallError } from '../rpc/call-error.js';
import { duplexCall, streamCall, unaryCall } from '../rpc/channel.js';
import type { Auth } from '../state/auth/auth.js';
import type { ImportedChange } from '../state/mvcc/import.js';
import { MigrationError, type Endpoints } from './endpoints.js';
import { plainRange, zeroByte } from './reads.js';

// All calls to etcd only read, here and in reads.ts.

/** In units of the timeout of a call. */
const snapshotSilenceLimit = 3;

const ended = (message: string): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'UNKNOWN', message });

/**
 * Precedes a stream, which has no deadline, sends the local state of its member, and does not report an expired token in a way that causes
 * a new login.
 * @throws CallError
 */
async function awaitCurrent({ timeoutMs, signal }: Endpoints, channel: Client): Promise<void> {
  await unaryCall(channel, KVService.range)({ ...plainRange, countOnly: true }, { timeoutMs, signal });
}

/** @throws CallError, also if the member falls silent */
async function* snapshotAt(etcd: Endpoints, channel: Client): AsyncGenerator<Buffer> {
  const silence = new AbortController();
  const signal = AbortSignal.any([etcd.signal, silence.signal]);
  const limitMs = Math.min(snapshotSilenceLimit * etcd.timeoutMs, 2 ** 31 - 1);
  const timer = setTimeout(() => silence.abort(), limitMs);
  try {
    for await (const { blob } of streamCall(channel, MaintenanceService.snapshot)({}, { signal })) {
      yield blob;
      timer.refresh();
    }
    silence.signal.throwIfAborted();
  } catch (error) {
    throw silence.signal.aborted ? ended('the member has stopped sending its snapshot') : error;
  } finally {
    clearTimeout(timer);
  }
}

/** Downloads a snapshot. Its file has no name, so that no copy of the data remains if the process is killed. */
export async function withSnapshot<Value>(
  etcd: Endpoints,
  onProgress: (bytes: number) => void,
  use: (database: EtcdDatabase) => Promise<Value>,
): Promise<Value> {
  const directory = await mkdtemp(join(tmpdir(), 'synod-migrate-'));
  const handle = await open(join(directory, 'snapshot'), 'ax+', 0o600).finally(() =>
    rm(directory, { recursive: true }),
  );
  try {
    await etcd.retry(async (channel) => {
      await awaitCurrent(etcd, channel);
      await handle.truncate();
      let bytes = 0;
      for await (const blob of snapshotAt(etcd, channel)) {
        await handle.appendFile(blob);
        onProgress((bytes += blob.length));
      }
    });
    return await use(await EtcdDatabase.open(await readable(handle)));
  } finally {
    await handle.close();
  }
}

export async function* changesAfter(
  database: EtcdDatabase,
  revision: number,
): AsyncGenerator<ImportedChange> {
  for await (const change of database.changes()) if (change.modRevision > revision) yield change;
}

/** etcd 3.4 cannot report whether its authentication is enabled, so any user counts there. */
export async function hasAuth(etcd: Endpoints): Promise<boolean> {
  try {
    return (await etcd.call(AuthService.authStatus, {})).enabled;
  } catch (error) {
    if (!(error instanceof MigrationError) || error.code !== 'UNIMPLEMENTED') throw error;
    return (await etcd.call(AuthService.userList, {})).users.length > 0;
  }
}

/** Returns undefined if only a snapshot can show that. */
export async function hasAuthChanged(etcd: Endpoints, known: Auth): Promise<boolean | undefined> {
  try {
    const { enabled, authRevision } = await etcd.call(AuthService.authStatus, {});
    return enabled !== known.isEnabled || authRevision !== BigInt(known.revision);
  } catch (error) {
    // etcd 3.4 lacks the method.
    if (!(error instanceof MigrationError) || error.code !== 'UNIMPLEMENTED') throw error;
  }
  const { users } = await etcd.call(AuthService.userList, {});
  const { roles } = await etcd.call(AuthService.roleList, {});
  return users.length + roles.length + known.users.size + known.roles.size === 0 ? false : undefined;
}

/** Only a snapshot has the hashes of passwords, so a change of the users costs another one. */
export async function currentAuth(etcd: Endpoints, known: Auth): Promise<Auth> {
  if ((await hasAuthChanged(etcd, known)) === false) return known;
  return withSnapshot(
    etcd,
    () => undefined,
    (database) => database.auth(),
  );
}

export const watchFrom = (revision: number): WatchRequest => ({
  requestUnion: {
    $case: 'createRequest',
    value: {
      ...WatchCreateRequest.decode(Buffer.alloc(0)),
      key: zeroByte,
      rangeEnd: zeroByte,
      startRevision: BigInt(revision),
      fragment: true,
    },
  },
});

const longResponse =
  'A watch can follow an etcd whose --max-request-bytes is at most 64 MiB; the next attempt takes these changes from a snapshot';

export const compactedEarly = (revision: number): MigrationError =>
  new MigrationError(`etcd has compacted revision ${revision} before it was copied`);

function changesOf({ events, canceled, cancelReason, compactRevision }: WatchResponse): ImportedChange[] {
  if (compactRevision > 0n) throw compactedEarly(Number(compactRevision));
  if (canceled) throw ended(cancelReason);
  return events.flatMap(({ kv }) => (kv === undefined ? [] : changeFromEtcd(kv)));
}

/**
 * Passes on the changes after a revision, in whole revisions. Calls `take` for each response, and returns when that returns false, or
 * when a watch that had begun is interrupted. etcd may be far ahead by then, so the caller decides whether to start another.
 */
export function followChanges(
  etcd: Endpoints,
  after: number,
  take: (changes: ImportedChange[]) => Promise<boolean>,
): Promise<void> {
  // A member without a leader would stay silent.
  const metadata = new Metadata();
  metadata.set('hasleader', 'true');
  let hasBegun = false;
  const watch = etcd.retry(async (channel, onProgress) => {
    if (hasBegun) return;
    await awaitCurrent(etcd, channel);
    const revisions: ImportedChange[][] = [];
    for await (const response of duplexCall(
      channel,
      WatchService.watch,
      [watchFrom(after + 1)],
      metadata,
      etcd.signal,
    )) {
      for (const change of changesOf(response)) {
        const last = revisions.at(-1);
        if (last?.[0]?.modRevision === change.modRevision) last.push(change);
        else revisions.push([change]);
      }
      hasBegun = true;
      onProgress();
      // The fragments of one response can hold a thousand revisions, and only the last one can continue.
      const changes = revisions.splice(0, revisions.length - Number(response.fragment)).flat();
      if (!(await take(changes))) return;
    }
    throw ended('the watch has ended');
  });
  return watch.catch((error: unknown) => {
    const isTooLong = error instanceof MigrationError && error.code === 'RESOURCE_EXHAUSTED';
    throw isTooLong ? new MigrationError(`${error.message}. ${longResponse}`) : error;
  });
}
