import type { Opening } from '../../../gen/synod/snapshot/v1/snapshot.js';
import { replicaId, incarnation } from '../../replicated-log/ids.js';
import { foundedBy, type MemberListing, type Membership } from '../../replicated-log/membership.js';
import { stateVersionOf } from '../versions.js';

export const listingToWire = (listing: MemberListing | undefined) => ({
  name: listing?.name ?? '',
  clientUrls: [...(listing?.clientUrls ?? [])],
});

type Message = Pick<Opening, 'members' | 'membership'>;

/** Before state version 5, a snapshot has only the ids of the replicas. */
export function membershipToWire(
  { epochs, replicas, nextId, replaceAfterMs = 0 }: Membership,
  { stateVersion }: { readonly stateVersion: number },
): Message {
  if (!stateVersionOf(stateVersion).hasMembership)
    return { members: replicas.map(({ id }) => ({ replicaId: id, address: '' })), membership: undefined };
  return {
    members: [],
    membership: {
      epochs: epochs.map(({ voters, ...epoch }) => ({ ...epoch, voters: [...voters] })),
      replicas: replicas.map(
        ({
          id,
          directory = '',
          address,
          urls = [],
          announcedUrls = [],
          becomesVoter = false,
          listing,
          loneClusterId,
        }) => ({
          id,
          directory,
          address,
          urls: [...urls],
          announcedUrls: [...announcedUrls],
          becomesVoter,
          ...listingToWire(listing),
          loneClusterId,
        }),
      ),
      lastId: nextId - 1,
      replaceAfterMs,
    },
  };
}

/** @throws RangeError if an id is invalid */
export function membershipFromWire({ members, membership }: Message): Membership {
  if (membership === undefined) return foundedBy(members.map((member) => replicaId(member.replicaId)));
  const { epochs, replicas, lastId, replaceAfterMs } = membership;
  return {
    epochs: epochs.map(({ voters, ...epoch }) => ({ ...epoch, voters: voters.map(replicaId) })),
    replicas: replicas.map(
      ({ id, directory, address, urls, announcedUrls, becomesVoter, name, clientUrls, loneClusterId }) => ({
        id: replicaId(id),
        directory: directory === '' ? undefined : incarnation(directory),
        address,
        ...(urls.length > 0 && { urls }),
        ...(announcedUrls.length > 0 && { announcedUrls }),
        ...(becomesVoter && { becomesVoter }),
        ...(name !== '' && { listing: { name, clientUrls } }),
        ...(loneClusterId && { loneClusterId }),
      }),
    ),
    nextId: lastId + 1,
    ...(replaceAfterMs > 0 && { replaceAfterMs }),
  };
}
