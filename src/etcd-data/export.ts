/**
 * Encodes a state in etcd's format, as a stream. The file begins with the position of its last page, so a first pass lays out the pages from
 * the sizes of the entries. The second one copies each value into its page. Both follow the revisions, as the rows of a state file do.
 */

import { createHash } from 'node:crypto';
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import sortedBTree from 'sorted-btree';
import { Role, User } from '../../gen/authpb/auth.js';
import { AlarmMember, AlarmType } from '../../gen/etcdserverpb/rpc.js';
import { fromBinaryString } from '../runtime/bytes.js';
import type { Clock } from '../runtime/clock.js';
import { TimeSlices } from '../runtime/time-slices.js';
import { initialAdministration, type Administration } from '../state/administration.js';
import {
  byName,
  hasProtection,
  initialAuth,
  needsCredentials,
  withProtectionOf,
  type Auth,
} from '../state/auth/auth.js';
import type { Lease } from '../state/mvcc/leases.js';
import { emptyStore, type StoreView } from '../state/mvcc/store.js';
import { Sessions } from '../state/sessions/sessions.js';
import { createSnapshot, type StateView } from '../state/snapshot/writer.js';
import { VersionedTexts } from '../state/texts/versioned-texts.js';
import type { Entry } from './bolt-format.js';
import { encodeMetaPages, encodePages, pageBytes, pagesOf, type NewEntry, type Page } from './bolt-writer.js';
import { keptVersions } from './kept-versions.js';
import { keyEntries, revisionKey } from './key-entries.js';
import { compactionMarks, ownBucket, permissionToEtcd } from './messages.js';

/** Other work runs after each part. */
const partBytes = 256 * 1024;

function bigEndian(value: number | string): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigInt64BE(BigInt(value));
  return bytes;
}

/** Entries are encoded on demand, because their buffers would take several times the memory of the leases. */
async function leaseEntries({ leases }: StoreView, slices: TimeSlices): Promise<Iterable<Entry>> {
  const sorted = new sortedBTree.default<bigint, Lease>(undefined, (one, other) => Number(one - other));
  await slices.forEach(leases.entries(), (lease) => sorted.set(BigInt.asUintN(64, BigInt(lease.id)), lease));
  return {
    *[Symbol.iterator](): Generator<Entry> {
      for (const { id, ttlSeconds } of sorted.values()) {
        const writer = new BinaryWriter().tag(1, WireType.Varint).int64(id);
        yield { key: bigEndian(id), value: writer.tag(2, WireType.Varint).int64(ttlSeconds).finish() };
      }
    },
  };
}

const named = (name: string, value: Uint8Array): Entry => ({ key: fromBinaryString(name), value });

export const authBuckets = ({ isEnabled, revision, users, roles }: Auth): Record<string, Entry[]> => ({
  auth: [named('authEnabled', Uint8Array.of(Number(isEnabled))), named('authRevision', bigEndian(revision))],
  authUsers: byName(users).map(([name, { passwordHash, roles: held }]) => {
    const user = {
      name: fromBinaryString(name),
      password: fromBinaryString(passwordHash ?? ''),
      roles: held.map((role) => fromBinaryString(role).toString()),
      options: { noPassword: passwordHash === undefined },
    };
    return named(name, User.encode(user).finish());
  }),
  authRoles: byName(roles).map(([name, granted]) =>
    named(
      name,
      Role.encode({ name: fromBinaryString(name), keyPermission: granted.map(permissionToEtcd) }).finish(),
    ),
  ),
});

/** A cluster that etcd restores from a frozen store rejects writes until the handover (R30). */
function alarmEntries({ freeze }: Administration): Entry[] {
  if (freeze === undefined) return [];
  const key = AlarmMember.encode({ memberID: BigInt(freeze.alarmId), alarm: AlarmType.CORRUPT }).finish();
  return [{ key: Buffer.from(key), value: new Uint8Array() }];
}

/** A snapshot in Synod's format without what the other buckets hold, and without sessions, which no restore keeps. */
function* ownEntries(state: StateView, { limits }: StoreView): Generator<Entry> {
  const { layout, parentHistoryId, quotas } = state.administration;
  const saved = state.administration.auth;
  const auth = hasProtection(saved)
    ? withProtectionOf(saved, { ...initialAuth, isEnabled: saved.isEnabled })
    : initialAuth;
  const rest = createSnapshot({
    ...state,
    store: new VersionedTexts(emptyStore(limits)).snapshot(),
    // The counters name the history.
    sessions: new Sessions(state.sessionParameters, state.sessions).view(),
    administration:
      (layout ?? parentHistoryId ?? quotas ?? hasProtection(auth))
        ? { ...initialAdministration, auth, layout, parentHistoryId, quotas }
        : initialAdministration,
  });
  let number = 0;
  for (const value of rest.chunks()) yield { key: bigEndian((number += 1)), value };
}

async function* inParts(pages: Iterable<Page>, slices: TimeSlices): AsyncGenerator<Page[]> {
  let part: Page[] = [];
  for (const page of pages) {
    part.push(page);
    if ((page.id + page.span - (part[0] ?? page).id) * pageBytes < partBytes) continue;
    yield part;
    part = [];
    await slices.pause();
  }
  if (part.length > 0) yield part;
}

export interface FilePart {
  readonly bytes: Uint8Array;
  /** Without the hash, which is the last part. */
  readonly remainingBytes: number;
}

function storeOf({ store, administration }: StateView): StoreView {
  if (store.versions === undefined || administration.isImporting)
    throw new RangeError('the state has no complete store with revisions');
  return store.versions;
}

/**
 * Encodes a file without its hash.
 * @param keys the entries of the bucket `key`
 * @param onPage is called with each page, before the first part is returned
 */
export async function* boltFile(
  state: StateView,
  keys: (needsValues: boolean) => Iterable<NewEntry>,
  slices: TimeSlices,
  onPage?: (page: Page) => void,
): AsyncGenerator<FilePart> {
  const store = storeOf(state);
  const { compactRevision } = store;
  const { auth } = state.administration;
  const small = {
    // etcd has no access files, so it must not start open. `EtcdDatabase.auth` finds the true setting in Synod's bucket.
    ...authBuckets({ ...auth, isEnabled: needsCredentials(auth) }),
    alarm: alarmEntries(state.administration),
    cluster: [],
    members: [],
    members_removed: [],
    lease: await leaseEntries(store, slices),
    meta:
      compactRevision === 0 ? [] : compactionMarks.map((mark) => named(mark, revisionKey(compactRevision))),
  };
  const pages = (needsValues: boolean): Iterable<Page> =>
    pagesOf({ ...small, key: keys(needsValues), [ownBucket]: ownEntries(state, store) });
  let root: Page = { id: 0, span: 0, elements: [] };
  for (root of pages(false)) {
    onPage?.(root);
    if (slices.isOver(root.span * pageBytes)) await slices.pause();
  }
  let remainingBytes = (root.id + root.span) * pageBytes;
  function* divided(joined: Buffer): Generator<FilePart> {
    for (let start = 0; start < joined.length; start += 2 * partBytes) {
      const bytes = joined.subarray(start, start + 2 * partBytes);
      yield { bytes, remainingBytes: (remainingBytes -= bytes.length) };
    }
  }
  yield* divided(Buffer.concat(encodeMetaPages(root)));
  for await (const part of inParts(pages(true), slices)) {
    await store.ahead.takeLoad();
    yield* divided(encodePages(part));
  }
}

/** Encodes a state as the snapshot file of etcd 3.4 and later. */
export async function* etcdFile(state: StateView, clock: Clock): AsyncGenerator<FilePart> {
  const read = storeOf(state).reader.runningRead();
  const parts = hashedFile(state, clock);
  try {
    for (;;) {
      const part = await read.during(parts.next());
      if (part.done === true) return;
      yield part.value;
    }
  } finally {
    read.end();
  }
}

async function* hashedFile(state: StateView, clock: Clock): AsyncGenerator<FilePart> {
  const [slices, hash] = [new TimeSlices(clock), createHash('sha256')];
  const store = storeOf(state);
  const versions = await keptVersions(store, slices);
  const keys = (needsValues: boolean): Iterable<NewEntry> =>
    keyEntries(needsValues ? store.reader.withValues(versions(), store.ahead) : versions());
  for await (const part of boltFile(state, keys, slices)) {
    hash.update(part.bytes);
    yield part;
  }
  yield { bytes: hash.digest(), remainingBytes: 0 };
}
