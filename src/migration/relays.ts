// The clients of a relay to another etcd would find none of their keys, after a changeover as after a handover.

import type { RelayRoute } from '../../gen/synod/admin/v1/admin.js';
import { formatAddress } from '../rpc/address.js';
import { look, serversAt, type EtcdServer, type EtcdServers } from './server.js';

/** The etcd to which all relays must lead. */
export interface RelayTarget {
  readonly flag: '--from' | '--to';
  /** Undefined if it must not be running yet. */
  readonly clusterId: string | undefined;
  /** The members that count although they do not respond. */
  readonly members: readonly EtcdServer[];
}

export interface RelayProblem {
  readonly text: string;
  /** False if no server responds where the relay leads. */
  readonly isCertain: boolean;
}

/** Returns undefined if the relay leads to that etcd. */
export async function relayProblem(
  servers: EtcdServers,
  { flag, clusterId, members }: RelayTarget,
  { replicaId, target, urls }: RelayRoute,
): Promise<RelayProblem | undefined> {
  const relay = `the relay of replica ${replicaId} leads to ${target}`;
  const behind = serversAt(servers, urls);
  const sightings = await Promise.all(behind.map((server) => look(server)));
  const found = sightings.find((seen) => seen.kind === 'responds')?.clusterId;
  if (found !== undefined) {
    const text = `${relay}, which is not the cluster in ${flag}; correct --relay-to or ${flag}`;
    return found === clusterId ? undefined : { text, isCertain: true };
  }
  const known = members.map(({ address }) => formatAddress(address));
  const meant = [target, ...behind.map(({ address }) => formatAddress(address))];
  if (meant.some((address) => known.includes(address))) return undefined;
  const text = `${relay}, but no etcd responds at ${urls.join(' or ') || target}, and ${flag} lacks that address; correct --relay-to or ${flag}`;
  return { text, isCertain: false };
}
