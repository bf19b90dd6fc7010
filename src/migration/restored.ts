/** What the way back checks in the etcd that the operator has restored. No call here changes it. */

import { ClusterService, MaintenanceService, type Member } from '../../gen/etcdserverpb/rpc.js';
import type { Auth } from '../state/auth/auth.js';
import { rejectsWrites } from './alarm.js';
import { authChanges } from './auth-changes.js';
import type { SnapshotContents } from './back-snapshot.js';
import { compareKeys } from './compare.js';
import { MigrationError, Mismatch, Refusal, type Endpoints } from './endpoints.js';
import { headerOf, isReadable, leaseIdsOf, revisionOf } from './reads.js';
import { isOfCluster, look, type EtcdServers } from './server.js';
import { currentAuth } from './source.js';

const namedLimit = 5;

function listOf(items: readonly string[]): string {
  const rest = items.length > namedLimit ? ` and ${items.length - namedLimit} more` : '';
  return items.slice(0, namedLimit).join(', ') + rest;
}

async function reach(member: Member, clusterId: bigint, servers: EtcdServers): Promise<Endpoints> {
  for (const url of member.clientURLs) {
    const server = servers.at(url);
    if (server?.suitsFlags !== true) continue;
    const seen = await look(server);
    if (isOfCluster(seen, String(clusterId)) && seen.memberId === String(member.ID)) return server.calls;
  }
  throw new MigrationError(
    `the member of etcd with the peer URL ${member.peerURLs.join()} is not in --to, and cannot be reached otherwise; start it, or add it to --to`,
  );
}

const votersOf = async (etcd: Endpoints): Promise<Member[]> =>
  (await etcd.call(ClusterService.memberList, { linearizable: false })).members.filter(
    ({ isLearner }) => !isLearner,
  );

export const clientUrlsOf = async (etcd: Endpoints): Promise<string[]> =>
  (await votersOf(etcd)).flatMap(({ clientURLs }) => clientURLs);

/**
 * Returns the members that `--to` lacks. Each was restored by itself, so it can have other data than the rest.
 * @throws MigrationError if one does not respond
 */
export async function unnamedMembers(etcd: Endpoints, servers: EtcdServers): Promise<Endpoints[]> {
  const { clusterId } = await headerOf(etcd);
  const named = await Promise.all(etcd.members.map(headerOf));
  const unnamed = (await votersOf(etcd)).filter(({ ID }) => !named.some(({ memberId }) => memberId === ID));
  return Promise.all(unnamed.map((member) => reach(member, clusterId, servers)));
}

async function logIndexOf(member: Endpoints): Promise<bigint> {
  // A linearizable read lets the member catch up.
  await headerOf(member);
  return (await member.call(MaintenanceService.status, {})).raftIndex;
}

/** Restores without `--initial-cluster` give separate clusters with equal ids, so only a new entry shows that two share their log. */
async function shareLog(one: Endpoints, other: Endpoints): Promise<boolean> {
  const before = await logIndexOf(other);
  await rejectsWrites(one);
  return (await logIndexOf(other)) > before;
}

/** @throws Refusal unless the members form one cluster */
export async function checkOneCluster([first, ...others]: readonly Endpoints[]): Promise<void> {
  if (first === undefined) return;
  const { clusterId } = await headerOf(first);
  for (const other of others)
    if ((await headerOf(other)).clusterId !== clusterId || !(await shareLog(first, other)))
      throw new Refusal(
        `${first.name} and ${other.name} are in different clusters; correct --to, or restore all members with the same --initial-cluster`,
      );
}

/** Describes the first key that differs; undefined if none does. @param revision 0 for the latest */
async function keyDifference(
  etcd: Endpoints,
  synod: Endpoints,
  revision: number,
): Promise<string | undefined> {
  try {
    await compareKeys(etcd, synod, revision);
    return undefined;
  } catch (error) {
    if (error instanceof Mismatch) return error.message;
    throw error;
  }
}

/** How an etcd that was not fenced throughout relates to the frozen Synod. */
export interface Lineage {
  readonly hasOwnWrites: boolean;
  /** Says which store has which writes. */
  readonly text: string;
}

/** @param frozenRevision of Synod @throws Refusal if etcd provably lacks writes of Synod */
export async function lineageOf(etcd: Endpoints, synod: Endpoints, frozenRevision: number): Promise<Lineage> {
  const notRestored = (reason: string): Refusal =>
    new Refusal(
      `${etcd.name} was not restored from this snapshot, and lacks writes of Synod (${reason}). Correct --to, or stop that etcd and restore it`,
    );
  const revision = await revisionOf(etcd);
  if (revision < frozenRevision)
    throw notRestored(`its revision is ${revision}, and Synod's is ${frozenRevision}`);
  if (!(await isReadable(etcd, frozenRevision))) {
    const difference = await keyDifference(etcd, synod, 0);
    if (difference === undefined) return { hasOwnWrites: false, text: 'both stores have the same keys' };
    const text = `etcd has writes that Synod lacks (${difference}). It has compacted Synod's last revision, ${frozenRevision}, so it is unknown whether it has all writes of Synod`;
    return { hasOwnWrites: true, text };
  }
  const difference = await keyDifference(etcd, synod, frozenRevision);
  if (difference !== undefined) throw notRestored(difference);
  if (revision === frozenRevision) return { hasOwnWrites: false, text: 'both stores have the same keys' };
  const text = `etcd has all writes of Synod, and also the revisions ${frozenRevision + 1} to ${revision}, which Synod lacks`;
  return { hasOwnWrites: true, text };
}

/** Times to live are not compared, because etcd raises those below a minimum that follows from its election timeout. */
export async function leaseDifference(
  etcd: Endpoints,
  { grantedSeconds }: SnapshotContents,
): Promise<string | undefined> {
  const listed = await leaseIdsOf(etcd);
  const inHex = (ids: readonly string[]): string => listOf(ids.map((id) => BigInt(id).toString(16)));
  const added = [...listed].filter((id) => !grantedSeconds.has(id));
  if (added.length > 0) return `only etcd has the leases ${inHex(added)}`;
  const missing = [...grantedSeconds.keys()].filter((id) => !listed.has(id));
  return missing.length > 0 ? `only Synod has the leases ${inHex(missing)}` : undefined;
}

/** The alarm does not stop such changes, and older versions of etcd even accept them from any user while it is raised. */
export async function authDifference(etcd: Endpoints, saved: Auth): Promise<string | undefined> {
  const changes = authChanges(saved, await currentAuth(etcd, saved));
  return changes && `the users or roles of etcd have changed (${changes})`;
}
