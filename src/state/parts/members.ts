import type { Opening } from '../../../gen/synod/snapshot/v1/snapshot.js';
import { replicaId, incarnation } from '../../replicated-log/ids.js';
import { memberCommandProblem } from '../../replicated-log/membership-check.js';
import {
  withoutListing,
  withoutSharedAddress,
  withoutUrls,
  applyMemberCommand,
  foundedBy,
  type MemberCommand,
  type MemberListing,
  type Membership,
} from '../../replicated-log/membership.js';
import { Hasher, type Hash64 } from '../../runtime/hash.js';
import type { Command } from '../operation.js';
import { stateVersionOf } from '../versions.js';
import type { Rule, Part, WireKind } from './part.js';

const rule: Rule<MemberCommand> = {
  toWire,
  problem: memberCommandProblem,
  apply({ state, slot }, command) {
    const { version, options } = state;
    if (!version.hasMembership) return { kind: 'members-refused', refusal: 'not-available' };
    const shared = version.reservesSharedAddresses ? command : withoutSharedAddress(command);
    const listed = version.hasListings ? shared : withoutListing(shared);
    const known = version.hasPeerUrls ? listed : withoutUrls(listed);
    const { membership, result } = applyMemberCommand(
      state.membership,
      slot,
      known,
      options.changeDistanceSlots,
    );
    state.membership = membership;
    return result;
  },
};

export const membersPart: Part<MemberCommand['kind']> = {
  rules: {
    register: rule,
    announce: rule,
    'set-member-policy': rule,
    'change-members': rule,
    'settle-members': rule,
  },
  fromWire,
};

export const changesMembers = ({ kind }: Command): boolean => kind in membersPart.rules;

const listingToWire = (listing: MemberListing | undefined) => ({
  name: listing?.name ?? '',
  clientUrls: [...(listing?.clientUrls ?? [])],
});

function toWire(command: MemberCommand): WireKind {
  switch (command.kind) {
    case 'register': {
      const { id, directory, address, urls = [], listing, loneClusterId } = command;
      return {
        $case: 'register',
        value: {
          replicaId: id,
          directory,
          address,
          urls: [...urls],
          ...listingToWire(listing),
          loneClusterId,
        },
      };
    }
    case 'announce': {
      const { id, address, urls = [], becomesVoter, mayShareAddress } = command;
      return {
        $case: 'announce',
        value: { replicaId: id, address, urls: [...urls], becomesVoter, mayShareAddress },
      };
    }
    case 'set-member-policy':
      return { $case: 'setMemberPolicy', value: { replaceAfterMs: command.replaceAfterMs } };
    case 'change-members': {
      const { epoch, add, remove } = command;
      return { $case: 'changeMembers', value: { epoch, add: [...add], remove: [...remove] } };
    }
    case 'settle-members':
      return { $case: 'settleMembers', value: { epoch: command.epoch } };
  }
}

function fromWire(kind: WireKind): MemberCommand | undefined {
  switch (kind?.$case) {
    case 'register': {
      const { replicaId: id, directory, address, urls, name, clientUrls, loneClusterId } = kind.value;
      return {
        kind: 'register',
        id: id === undefined ? undefined : replicaId(id),
        directory: incarnation(directory),
        address,
        ...(urls.length > 0 && { urls }),
        ...(name !== '' && { listing: { name, clientUrls } }),
        ...(loneClusterId && { loneClusterId }),
      };
    }
    case 'announce': {
      const { replicaId: id, address, urls, becomesVoter, mayShareAddress } = kind.value;
      return {
        kind: 'announce',
        id: id === undefined ? undefined : replicaId(id),
        address,
        ...(urls.length > 0 && { urls }),
        becomesVoter,
        ...(mayShareAddress === true && { mayShareAddress }),
      };
    }
    case 'setMemberPolicy':
      return { kind: 'set-member-policy', replaceAfterMs: kind.value.replaceAfterMs };
    case 'changeMembers': {
      const { epoch, add, remove } = kind.value;
      return { kind: 'change-members', epoch, add: add.map(replicaId), remove: remove.map(replicaId) };
    }
    case 'settleMembers':
      return { kind: 'settle-members', epoch: kind.value.epoch };
    default:
      return undefined;
  }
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
