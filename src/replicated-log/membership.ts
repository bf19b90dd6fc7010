import { majorityOf, replicaId, type Incarnation, type ReplicaId, type Slot } from './ids.js';
import { addressOfUrl, areSameUrls, sortedUrls } from './peer-urls.js';

/**
 * Distance from a change of the voters to the first slot that the new ones decide (R17). Replicas have fewer slots open at a time,
 * so every replica knows the voters of the slots that it proposes for.
 */
export const changeDistanceSlots = 256;

/** Replicas that a cluster can have, learners included. */
const replicaLimit = 64;

/** A part of the log with the same voters: from `firstSlot` up to the next epoch. */
export interface Epoch {
  /** Number of earlier epochs. */
  readonly number: number;
  readonly firstSlot: Slot;
  readonly voters: readonly ReplicaId[];
}

/** Names the voters of each slot. */
export interface Epochs {
  /** The epoch that decides a slot; undefined as long as that is not known (R17). */
  at(slot: Slot): Epoch | undefined;
  /** The epoch of the next slot to apply. */
  readonly current: Epoch;
}

const firstEpoch = (voters: readonly ReplicaId[]): Epoch => ({ number: 0, firstSlot: 0, voters });

/** For a cluster whose voters never change. */
export function fixedEpochs(voters: readonly ReplicaId[]): Epochs {
  const current = firstEpoch(voters);
  return { current, at: () => current };
}

export const majorityOfVoters = ({ voters }: Epoch): number => majorityOf(voters.length);

/** Counts the voters among some replicas, each of which is named once. */
export function countVoters({ voters }: Epoch, replicas: Iterable<ReplicaId>): number {
  let count = 0;
  for (const replica of replicas) if (voters.includes(replica)) count += 1;
  return count;
}

/** Whether some replicas, each of which is named once, include a majority of the voters. */
export const includesMajority = (epoch: Epoch, replicas: Iterable<ReplicaId>): boolean =>
  countVoters(epoch, replicas) >= majorityOfVoters(epoch);

/** How a replica appears in the member list of the etcd API. */
export interface MemberListing {
  readonly name: string;
  readonly clientUrls: readonly string[];
}

/** A replica that takes part in the log: a voter, or a learner, which only applies it. */
export interface RegisteredReplica {
  readonly id: ReplicaId;
  /** Its data directory; in memory, its process. Undefined until a founder has registered, or an announced replica has joined. */
  readonly directory: Incarnation | undefined;
  /** Its address for the other replicas; empty for a founder that has not registered yet. */
  readonly address: string;
  /** Its peer URLs, if it has registered any. */
  readonly urls?: readonly string[];
  /** The URLs that an operator has given it. They take precedence, so that a member which still runs with its old flags does not undo them. */
  readonly announcedUrls?: readonly string[];
  /** Set if it was announced as a voter: it is promoted as soon as it has caught up. */
  readonly becomesVoter?: true;
  readonly listing?: MemberListing;
  /** The id of the cluster that it would found alone with an empty directory, if a restore has given this cluster another (R27). */
  readonly loneClusterId?: string;
}

/** The members of a cluster, as part of the replicated state. */
export interface Membership {
  /** The last epoch, after the one before as long as the disks of its voters are needed (R18). */
  readonly epochs: readonly Epoch[];
  /** In the order of their ids. */
  readonly replicas: readonly RegisteredReplica[];
  /** Ids are never used again (R19). */
  readonly nextId: number;
  /** Set if a learner replaces a voter after so long a silence. */
  readonly replaceAfterMs?: number;
}

/** Changes the membership. The replicas themselves propose these commands. */
export type MemberCommand =
  /**
   * Stores where a replica is reached, and binds a founder's id to its directory. Without an id, the directory is a new one and joins
   * as a learner.
   */
  | {
      readonly kind: 'register';
      readonly id: ReplicaId | undefined;
      readonly directory: Incarnation;
      readonly address: string;
      readonly urls?: readonly string[];
      readonly listing?: MemberListing;
      readonly loneClusterId?: string;
    }
  /** Stores the address at which a replica will start. Without an id, reserves one for the new directory that joins from there. */
  | {
      readonly kind: 'announce';
      readonly id: ReplicaId | undefined;
      readonly address: string;
      /** All URLs, one of which has `address`. */
      readonly urls?: readonly string[];
      readonly becomesVoter: boolean;
      /** Set if the address may be that of a member which the new replica is to replace, though not that of another reservation. */
      readonly mayShareAddress?: true;
    }
  /** 0 turns automatic replacement off. */
  | { readonly kind: 'set-member-policy'; readonly replaceAfterMs: number }
  /** Makes learners voters, and removes voters or learners. `epoch` is the one that the proposer has seen (R18). */
  | {
      readonly kind: 'change-members';
      readonly epoch: number;
      readonly add: readonly ReplicaId[];
      readonly remove: readonly ReplicaId[];
    }
  /** A majority of the voters holds everything before the epoch on disk, so the epoch before is over (R18). */
  | { readonly kind: 'settle-members'; readonly epoch: number };

/**
 * - `not-available`: the state version is too early.
 * - `removed`: the id is not in use any more.
 * - `other-directory`: the id belongs to another directory, or the directory to another id.
 * - `address-in-use`: another member has the announced address.
 * - `too-many`: the cluster has as many replicas as it can have.
 * - `changed-meanwhile`: another change came first.
 * - `in-progress`: the change before has not ended.
 * - `unknown`: a replica to be added is no learner, or one to be removed does not exist.
 * - `unregistered`: a voter that stays has not registered yet.
 * - `no-voter`: no voter would be left.
 */
export type MemberRefusal =
  | 'not-available'
  | 'removed'
  | 'other-directory'
  | 'address-in-use'
  | 'too-many'
  | 'changed-meanwhile'
  | 'in-progress'
  | 'unknown'
  | 'unregistered'
  | 'no-voter';

export type MemberResult =
  | { readonly kind: 'registered'; readonly id: ReplicaId }
  | { readonly kind: 'members-changed'; readonly epoch: Epoch }
  | { readonly kind: 'members-refused'; readonly refusal: MemberRefusal };

/** The membership before any change. @param nextId above every id that was ever used */
export function foundedBy(ids: readonly ReplicaId[], nextId = 1): Membership {
  const sorted = [...ids].sort((one, other) => one - other);
  return {
    epochs: [firstEpoch(sorted)],
    replicas: sorted.map((id) => ({ id, directory: undefined, address: '' })),
    nextId: Math.max(nextId, (sorted.at(-1) ?? 0) + 1),
  };
}

/** The last epoch; its voters may not decide yet. */
export function latestEpoch({ epochs }: Pick<Membership, 'epochs'>): Epoch {
  const latest = epochs.at(-1);
  if (latest === undefined) throw new Error('a membership has no epoch');
  return latest;
}

/** The epoch that decides `slot` (R17). */
export function epochOfSlot(membership: Pick<Membership, 'epochs'>, slot: Slot): Epoch {
  let found: Epoch | undefined;
  for (const epoch of membership.epochs) if (found === undefined || epoch.firstSlot <= slot) found = epoch;
  return found ?? latestEpoch(membership);
}

/** The replicas whose disks are needed: the voters of every epoch that is not over (R18). */
export const neededReplicas = ({ epochs }: Membership): readonly ReplicaId[] => [
  ...new Set(epochs.flatMap(({ voters }) => voters)),
];

/** The former voters, which stop when the change under way is settled. */
export const leavingReplicas = (membership: Membership): readonly ReplicaId[] =>
  neededReplicas(membership).filter((id) => !latestEpoch(membership).voters.includes(id));

/** The new voters, which cannot make up for a failure until the change under way is settled. */
export const joiningReplicas = (membership: Membership): readonly ReplicaId[] =>
  latestEpoch(membership).voters.filter((id) => membership.epochs.some(({ voters }) => !voters.includes(id)));

export const isSettled = ({ epochs }: Pick<Membership, 'epochs'>): boolean => epochs.length === 1;

/** The URLs at which a replica is to be reached; undefined if the log has only its address. */
export const urlsOfReplica = ({ announcedUrls, urls }: RegisteredReplica): readonly string[] | undefined =>
  announcedUrls ?? urls;

const addressesIn = (urls: readonly string[]): string[] => sortedUrls(urls.map(addressOfUrl));

export const addressesOfReplica = (replica: RegisteredReplica): string[] =>
  addressesIn(urlsOfReplica(replica) ?? [replica.address]);

/** The command as a release without lists of peer URLs decodes it. */
export function withoutUrls(command: MemberCommand): MemberCommand {
  if (command.kind !== 'register' && command.kind !== 'announce') return command;
  const { urls: _urls, ...rest } = command;
  return rest;
}

/** The command as a release without stored names decodes it. */
export function withoutListing(command: MemberCommand): MemberCommand {
  if (command.kind !== 'register') return command;
  const { listing: _listing, loneClusterId: _loneClusterId, ...rest } = command;
  return rest;
}

/** The command as a release without reservations at the address of a member decodes it. */
export function withoutSharedAddress(command: MemberCommand): MemberCommand {
  if (command.kind !== 'announce') return command;
  const { mayShareAddress: _mayShareAddress, ...rest } = command;
  return rest;
}

interface Applied {
  readonly membership: Membership;
  readonly result: MemberResult;
}

/** Applies a command of `slot`. @param distanceSlots for tests; the same on all replicas */
export function applyMemberCommand(
  membership: Membership,
  slot: Slot,
  command: MemberCommand,
  distanceSlots = changeDistanceSlots,
): Applied {
  switch (command.kind) {
    case 'register':
      return register(membership, command);
    case 'announce':
      return announce(membership, command);
    case 'set-member-policy':
      return setPolicy(membership, command.replaceAfterMs);
    case 'change-members':
      return change(membership, slot + distanceSlots, command);
    case 'settle-members':
      return settle(membership, slot, command);
  }
}

const refused = (membership: Membership, refusal: MemberRefusal): Applied => ({
  membership,
  result: { kind: 'members-refused', refusal },
});

function register(
  membership: Membership,
  {
    id,
    directory,
    address,
    urls,
    listing,
    loneClusterId,
  }: Extract<MemberCommand, { readonly kind: 'register' }>,
): Applied {
  const { replicas } = membership;
  const known =
    id === undefined
      ? (replicas.find((replica) => replica.directory === directory) ?? announcedAt(membership, address))
      : replicas.find((replica) => replica.id === id);
  if (known === undefined)
    return id === undefined
      ? addLearner(membership, { directory, address, ...(urls && { urls }), ...(listing && { listing }) })
      : refused(membership, 'removed');
  const isOther = known.directory !== undefined && known.directory !== directory;
  if (isOther || replicas.some((replica) => replica !== known && replica.directory === directory))
    return refused(membership, 'other-directory');
  const { urls: _urls, listing: _listing, loneClusterId: _loneClusterId, announcedUrls, ...rest } = known;
  const isKept = announcedUrls !== undefined && outlastsRegistration(announcedUrls, known, address, urls);
  return update(membership, {
    ...{ ...rest, directory, address },
    ...(urls && { urls }),
    ...(listing && { listing }),
    ...(loneClusterId && { loneClusterId }),
    ...(isKept && { announcedUrls }),
  });
}

/** The URLs of an operator hold until the replica itself registers them, or other addresses than before. */
function outlastsRegistration(
  announcedUrls: readonly string[],
  before: RegisteredReplica,
  address: string,
  urls: readonly string[] | undefined,
): boolean {
  if (urls === undefined) return addressesIn(announcedUrls).includes(address);
  if (areSameUrls(urls, announcedUrls)) return false;
  if (before.urls === undefined) return addressesIn(urls).includes(before.address);
  return areSameUrls(addressesIn(urls), addressesIn(before.urls));
}

/** Never a founder, which may have voted before it has registered (R19). */
export const announcedAt = (membership: Membership, at: string): RegisteredReplica | undefined =>
  membership.replicas.find(
    (replica) =>
      replica.directory === undefined &&
      addressesOfReplica(replica).includes(at) &&
      !neededReplicas(membership).includes(replica.id),
  );

function announce(
  membership: Membership,
  { id, address, urls, becomesVoter, mayShareAddress }: Extract<MemberCommand, { readonly kind: 'announce' }>,
): Applied {
  const { replicas } = membership;
  const rivals = mayShareAddress ? replicas.filter(({ directory }) => directory === undefined) : replicas;
  const taken = rivals.filter((replica) => replica.id !== id).flatMap(addressesOfReplica);
  if (addressesIn(urls ?? [address]).some((each) => taken.includes(each)))
    return refused(membership, 'address-in-use');
  const announced = { address, ...(urls && { announcedUrls: urls }) };
  if (id === undefined)
    return addLearner(membership, {
      directory: undefined,
      ...announced,
      ...(becomesVoter && { becomesVoter }),
    });
  const known = replicas.find((replica) => replica.id === id);
  if (known === undefined) return refused(membership, 'unknown');
  // A running replica would register again if it found another address than its own.
  const keepsAddress = urls !== undefined && known.directory !== undefined;
  const { announcedUrls: _earlier, ...rest } = known;
  return update(membership, { ...rest, ...announced, ...(keepsAddress && { address: known.address }) });
}

function addLearner(membership: Membership, learner: Omit<RegisteredReplica, 'id'>): Applied {
  const { replicas, nextId } = membership;
  if (replicas.length >= replicaLimit || !Number.isSafeInteger(nextId))
    return refused(membership, 'too-many');
  const id = replicaId(nextId);
  return {
    membership: { ...membership, replicas: [...replicas, { id, ...learner }], nextId: nextId + 1 },
    result: { kind: 'registered', id },
  };
}

const update = (membership: Membership, changed: RegisteredReplica): Applied => ({
  membership: {
    ...membership,
    replicas: membership.replicas.map((replica) => (replica.id === changed.id ? changed : replica)),
  },
  result: { kind: 'registered', id: changed.id },
});

const setPolicy = ({ epochs, replicas, nextId }: Membership, replaceAfterMs: number): Applied => ({
  membership: { epochs, replicas, nextId, ...(replaceAfterMs > 0 && { replaceAfterMs }) },
  result: { kind: 'members-changed', epoch: latestEpoch({ epochs }) },
});

function change(
  membership: Membership,
  firstSlot: Slot,
  { epoch, add, remove }: Extract<MemberCommand, { readonly kind: 'change-members' }>,
): Applied {
  const { replicas } = membership;
  const latest = latestEpoch(membership);
  if (!isSettled(membership)) return refused(membership, 'in-progress');
  if (epoch !== latest.number) return refused(membership, 'changed-meanwhile');
  const find = (id: ReplicaId) => replicas.find((replica) => replica.id === id);
  const isLearner = (id: ReplicaId) => find(id) !== undefined && !latest.voters.includes(id);
  if (!add.every(isLearner) || !remove.every((id) => find(id) !== undefined))
    return refused(membership, 'unknown');
  const removed = new Set(remove);
  const voters = [...new Set([...latest.voters, ...add])]
    .filter((id) => !removed.has(id))
    .sort((one, other) => one - other);
  if (voters.length === 0) return refused(membership, 'no-voter');
  if (voters.some((id) => find(id)?.directory === undefined)) return refused(membership, 'unregistered');
  // A learner leaves at once, and a voter when the new epoch is settled.
  const left = replicas.filter(({ id }) => !removed.has(id) || latest.voters.includes(id));
  const isSame = voters.length === latest.voters.length && voters.every((id) => latest.voters.includes(id));
  const next = isSame ? latest : { number: latest.number + 1, firstSlot, voters };
  return {
    membership: { ...membership, replicas: left, epochs: isSame ? membership.epochs : [latest, next] },
    result: { kind: 'members-changed', epoch: next },
  };
}

function settle(
  membership: Membership,
  slot: Slot,
  { epoch }: Extract<MemberCommand, { readonly kind: 'settle-members' }>,
): Applied {
  const latest = latestEpoch(membership);
  const result: MemberResult = { kind: 'members-changed', epoch: latest };
  // Another replica may have proposed the same before.
  if (epoch !== latest.number || isSettled(membership) || slot < latest.firstSlot)
    return { membership, result };
  const former = new Set(membership.epochs.flatMap(({ voters }) => voters));
  const replicas = membership.replicas.filter(({ id }) => latest.voters.includes(id) || !former.has(id));
  return { membership: { ...membership, replicas, epochs: [latest] }, result };
}
