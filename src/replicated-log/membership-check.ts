import type { MemberCommand, MemberListing, Membership } from './membership.js';
import { addressOfUrl } from './peer-urls.js';

/** Longer than any socket path, and than any host name with a port. */
const addressLimit = 512;

/** Peer URLs of one replica. */
export const urlLimit = 64;

/** Ids in one command. A cluster has fewer replicas. */
const idLimit = 64;

/** Replicas that run are in contact several times within it. */
const shortestSilenceMs = 2000;

const derivedIdLimit = 64;
const listingLimit = 4096;

export const listingProblem = ({ name, clientUrls }: MemberListing): string | undefined =>
  [name, ...clientUrls].join().length <= listingLimit
    ? undefined
    : `the name and the client URLs of a member exceed ${listingLimit} characters`;

/** Describes why a command of a peer must not be stored; undefined if it may. */
export function memberCommandProblem(command: MemberCommand): string | undefined {
  switch (command.kind) {
    case 'register':
    case 'announce': {
      const { address, urls = [] } = command;
      if (urls.length > urlLimit) return `a replica has ${urls.length} peer URLs; the limit is ${urlLimit}`;
      const wrong = [address, ...urls.map(addressOfUrl)].find(
        ({ length }) => length === 0 || length > addressLimit,
      );
      if (wrong !== undefined)
        return `a replica address has ${wrong.length} characters; it must have 1 to ${addressLimit}`;
      if (command.kind === 'announce') return undefined;
      if ((command.loneClusterId ?? '').length > derivedIdLimit)
        return `a derived cluster id has more than ${derivedIdLimit} characters`;
      return command.listing && listingProblem(command.listing);
    }
    case 'change-members': {
      const count = command.add.length + command.remove.length;
      return count <= idLimit
        ? undefined
        : `a membership change lists ${count} replicas; the limit is ${idLimit}`;
    }
    case 'set-member-policy':
      return command.replaceAfterMs === 0 || command.replaceAfterMs >= shortestSilenceMs
        ? undefined
        : `a voter must be unreachable for at least ${shortestSilenceMs} ms before it can be replaced`;
    case 'settle-members':
      return undefined;
  }
}

const isAscending = (numbers: readonly number[]): boolean =>
  numbers.every((value, index) => index === 0 || value > (numbers[index - 1] ?? value));

/** Describes what no commands lead to, for instance in the snapshot of a faulty replica; undefined if the membership is valid. */
export function membershipProblem({ epochs, replicas, nextId }: Membership): string | undefined {
  const ids = replicas.map(({ id }) => id);
  if (!isAscending([...ids, nextId]))
    return 'the ids of its replicas are not ascending and below the next one';
  if (epochs.length === 0 || epochs.length > 2) return `it has ${epochs.length} epochs`;
  const [first = 0, second = first + 1] = epochs.map(({ number }) => number);
  if (second !== first + 1 || !isAscending(epochs.map(({ firstSlot }) => firstSlot)))
    return 'its epochs are not consecutive';
  return epochs.every(({ voters }) => isAscending(voters) && voters.every((voter) => ids.includes(voter)))
    ? undefined
    : 'its voters are not ascending and among its replicas';
}
