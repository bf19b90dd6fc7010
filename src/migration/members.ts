// The operator may name only some members of etcd. One that keeps running renews leases, so the confirmation must know an address of each.

import { ClusterService, type Member } from '../../gen/etcdserverpb/rpc.js';
import type { Endpoints } from './endpoints.js';
import { isOfCluster, look, serversAt, type EtcdServer, type EtcdServers, type Response } from './server.js';

export interface FoundMember {
  readonly server: EtcdServer;
  /** Undefined if the member is down. */
  readonly response: Response | undefined;
}

export interface Members {
  readonly found: readonly FoundMember[];
  /** Describes the members for which no address is known; undefined if there are none. */
  readonly unchecked: string | undefined;
}

/** Only the member id shows to which member an address leads: several machines can advertise `localhost`, and a balancer leads to any member. */
export async function findMembers(
  etcd: Endpoints,
  servers: EtcdServers,
  clusterId: string,
): Promise<Members> {
  const listed = await etcd.call(ClusterService.memberList, { linearizable: false });
  // A member without client URLs has never started.
  const members = listed.members.filter(({ clientURLs }) => clientURLs.length > 0);
  const advertised = members
    .flatMap(({ clientURLs }) => serversAt(servers, clientURLs))
    .filter(({ suitsFlags }) => suitsFlags);
  const candidates = new Set([...advertised, ...servers.named]);
  const sightings = await Promise.all(
    [...candidates].map(async (server) => ({ server, seen: await look(server) })),
  );
  const found: FoundMember[] = [];
  const missing: Member[] = [];
  for (const member of members) {
    const own = sightings.flatMap(({ server, seen }) =>
      isOfCluster(seen, clusterId) && seen.memberId === String(member.ID) ? { server, response: seen } : [],
    );
    const [first] = own;
    if (first === undefined) missing.push(member);
    else found.push(first);
  }
  // The operator vouches for the address of a member that is down by naming it.
  const silent = sightings.filter(
    ({ server, seen }) => seen.kind !== 'responds' && servers.named.includes(server),
  );
  if (missing.length > 0) found.push(...silent.map(({ server }) => ({ server, response: undefined })));
  const names = missing.map(({ name, clientURLs }) => `${name} (${clientURLs.join(', ')})`);
  // etcd serves, so a majority runs. If it does not respond, its addresses are wrong, and it could go on renewing leases unnoticed.
  const voters = listed.members.filter(({ isLearner }) => !isLearner);
  const checkedVoters = voters.filter((voter) => members.includes(voter) && !missing.includes(voter));
  const isChecked = missing.length <= silent.length && 2 * checkedVoters.length > voters.length;
  return { found, unchecked: isChecked ? undefined : names.join(', ') };
}
