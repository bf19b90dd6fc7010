import type { Membership } from '../../replicated-log/membership.js';
import { hash64Bytes, Hasher, type Hash64 } from '../../runtime/hash.js';
import { initialAdministration, type Administration } from '../administration.js';
import { encodeAdministration } from '../codec/administration-wire.js';
import type { StoreCounters } from '../mvcc/store.js';
import { type ClusterLimits, quotaOrigins } from '../quotas/quota.js';
import { latestVersion, type StateVersion } from '../versions.js';

/** Input of the state digest (R13). */
export interface DigestedState {
  readonly store: StoreCounters;
  readonly sessions: {
    readonly size: number;
    readonly sum: Hash64;
    readonly firstClientId: number;
    readonly nextClientId: number;
    readonly uses: number;
  };
  /** Empty before state version 4. */
  readonly requests: { readonly size: number; readonly sum: Hash64 };
  readonly version: StateVersion;
  /** Covered from state version 5 on. */
  readonly membership: Membership;
  /** Absent before state version 6. */
  readonly limits?: ClusterLimits | undefined;
  /** Covered from state version 7 on. */
  readonly administration?: Administration;
}

/**
 * Encodes sums, hashes, counts, counters and version, big-endian. Equal states have equal digests. The digest of an earlier
 * state version ends before the fields that it does not have.
 */
export function digestOf({
  store,
  sessions,
  requests,
  version,
  membership,
  limits,
  administration = initialAdministration,
}: DigestedState): Uint8Array {
  const bytes = new Uint8Array(latestVersion.digestBytes);
  const view = new DataView(bytes.buffer);
  bytes.set(hash64Bytes(store.sum), 0);
  bytes.set(hash64Bytes(sessions.sum), 8);
  view.setUint32(16, store.versionCount);
  view.setUint32(20, sessions.size);
  view.setBigUint64(24, BigInt(sessions.nextClientId));
  view.setBigUint64(32, BigInt(sessions.uses));
  view.setBigUint64(40, BigInt(version.number));
  view.setBigUint64(48, BigInt(sessions.firstClientId));
  view.setBigUint64(56, BigInt(store.revision));
  view.setBigUint64(64, BigInt(store.compactRevision));
  view.setBigUint64(72, BigInt(store.historyRevision));
  bytes.set(hash64Bytes(store.leases.sum), 80);
  view.setBigUint64(88, BigInt(store.leases.size));
  view.setBigUint64(96, BigInt(store.leases.lastRenewal));
  view.setBigUint64(104, BigInt(store.limits.historyBytes));
  view.setUint32(112, requests.size);
  bytes.set(hash64Bytes(requests.sum), 116);
  bytes.set(hash64Bytes(hashMembership(membership)), 124);
  if (limits !== undefined) bytes.set(hash64Bytes(hashLimits(limits)), 132);
  bytes.set(hash64Bytes(new Hasher().bytes(encodeAdministration(administration)).finish()), 140);
  return bytes.slice(0, version.digestBytes);
}

export function hashLimits({
  origin,
  quotaBytes,
  historyBytes,
  requests,
  isFull,
  alarms,
}: ClusterLimits): Hash64 {
  const hash = new Hasher().number(quotaOrigins.indexOf(origin)).number(quotaBytes).number(historyBytes);
  hash.number(Number(isFull));
  for (const member of alarms) hash.text(member).number(member.length);
  if (requests !== undefined) hash.number(requests.bytes).number(requests.operations);
  return hash.finish();
}

/** Hashes everything in a defined order: a membership is small, and digests are rare. */
export function hashMembership({ epochs, replicas, nextId, replaceAfterMs }: Membership): Hash64 {
  const hash = new Hasher().number(nextId).number(epochs.length);
  for (const { number, firstSlot, voters } of epochs) {
    hash.number(number).number(firstSlot).number(voters.length);
    for (const voter of voters) hash.number(voter);
  }
  for (const { id, directory = '', address } of replicas)
    hash.number(id).text(directory).number(directory.length).text(address).number(address.length);
  for (const { id, becomesVoter } of replicas) if (becomesVoter) hash.text('voter').number(id);
  for (const { id, urls = [], announcedUrls = [] } of replicas) {
    for (const url of urls) hash.text('url').number(id).text(url).number(url.length);
    for (const url of announcedUrls) hash.text('announced').number(id).text(url).number(url.length);
  }
  for (const { id, listing } of replicas)
    for (const text of listing === undefined ? [] : [listing.name, ...listing.clientUrls])
      hash.text('listing').number(id).text(text).number(text.length);
  for (const { id, loneClusterId } of replicas)
    if (loneClusterId) hash.text('lone').number(id).text(loneClusterId);
  if (replaceAfterMs !== undefined) hash.text('replace').number(replaceAfterMs);
  return hash.finish();
}
