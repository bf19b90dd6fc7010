// `etcdctl member add` reserves an id for an address. Tools for etcd rely on the refusal of a member that has no reservation: if it
// joined, they would find it in the member list, skip the command, and leave it a learner.
//
// A learner gets all keys and values. A cluster whose clients need credentials therefore demands a reservation too, which only root
// can make, unless a certificate shows that the new replica is a peer.

import type { Incarnation, ReplicaId } from '../../replicated-log/ids.js';
import {
  addressesOfReplica,
  announcedAt,
  neededReplicas,
  type Membership,
} from '../../replicated-log/membership.js';
import type { Member } from '../../replicated-log/peer-registry.js';

/** The id that waits for a directory at this address, or that the directory has taken in an earlier attempt. */
export const reservedId = (
  membership: Membership,
  directory: Incarnation,
  address: string,
): ReplicaId | undefined =>
  (membership.replicas.find((replica) => replica.directory === directory) ?? announcedAt(membership, address))
    ?.id;

/** Whether an id was reserved, and no directory has taken it yet. */
export const isReserved = (membership: Membership, id: ReplicaId): boolean =>
  membership.replicas.some((replica) => replica.id === id && replica.directory === undefined) &&
  !neededReplicas(membership).includes(id);

/** The refusal of a protected cluster. */
export const unreservedAddress = (address: string): string =>
  `its data is protected, so only a replica with a reservation or a peer certificate can join. As root, run \`synod member reserve ${address}\`, ` +
  'and start the replica again';

/** Describes why an address has no reservation, and the remedy. `members` has the addresses of founders that have not registered. */
export function missingReservation(
  membership: Membership,
  members: readonly Member[],
  address: string,
): string {
  const { replicas } = membership;
  const dialled = members.find((member) => member.address === address);
  const holder = replicas.find(
    (replica) => replica.id === dialled?.id || addressesOfReplica(replica).includes(address),
  );
  if (holder === undefined) {
    const added = replicas.filter(({ id }) => isReserved(membership, id)).flatMap(addressesOfReplica);
    const hint = added.length === 0 ? '' : ` (only at ${added.join(', ')})`;
    return `no member was added at ${address}${hint}; run \`etcdctl member add\` with its peer URL, and start it again`;
  }
  const replace = 'run `etcdctl member remove` and `etcdctl member add`, and start it again';
  return holder.directory === undefined
    ? `${address} belongs to an initial member. If it has never run, start it with --initial-cluster-state new; otherwise ${replace}`
    : `the member at ${address} has already started with another data directory. If that is lost, ${replace}`;
}
