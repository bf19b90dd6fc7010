import type { Caller } from '../../replicated-log/authors-wire.js';
import type { Result } from '../../state/operation.js';
import type { Incarnation, ReplicaId } from '../../replicated-log/ids.js';
import {
  announcedAt,
  changeDistanceSlots,
  includesMajority,
  isSettled,
  latestEpoch,
  neededReplicas,
  type Epoch,
  type MemberCommand,
  type MemberListing,
  type MemberRefusal,
} from '../../replicated-log/membership.js';
import { memberCommandProblem } from '../../replicated-log/membership-check.js';
import type { Member } from '../../replicated-log/peer-registry.js';
import { CallError } from '../../rpc/call-error.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { invalidArgument, logCallError, wrongCluster } from '../requests/call-errors.js';
import { Completion, type CompletionOptions } from './completion.js';
import type { ClusterIdentity } from './handshake.js';
import { missingReservation, reservedId, unreservedAddress } from './reservations.js';

/** What a replica needs to take part in a cluster that it has joined. */
export interface JoinedCluster extends Omit<ClusterIdentity, 'members'> {
  /** The id of the new replica. */
  readonly replica: ReplicaId;
  readonly clusterId: string;
  readonly initialStateVersion: number;
  /** The voters before the first change. */
  readonly founders: readonly Member[];
  /** The present members, the new replica included. */
  readonly members: readonly Member[];
}

/** Voters to add, which must be learners, and replicas to remove. */
export interface VoterChange {
  readonly add: readonly ReplicaId[];
  readonly remove: readonly ReplicaId[];
}

export interface MemberOperationsOptions extends CompletionOptions {
  /** @throws CallError while the replica is closed for an upgrade */
  readonly checkOpen: () => void;
  /** Whether clients need credentials for the data. */
  readonly isProtected: () => boolean;
  readonly propose: (command: MemberCommand, signal: CancelSignal, caller?: Caller) => Promise<Result>;
  readonly readBarrier: (signal: CancelSignal) => Promise<void>;
  readonly identity: Omit<JoinedCluster, 'replica' | 'members'>;
  readonly cannotWrite: (id: ReplicaId) => boolean;
  /** Empty unless a running replica cannot be called. */
  readonly unreachableReason: (id: ReplicaId) => string;
}

/** A directory that has joined before, and the cluster that it belongs to. */
export interface JoinedDirectory {
  readonly replica: ReplicaId;
  readonly clusterId: string;
}

/** What `synod etcd` adds to a request to join. */
export interface JoinTerms {
  /** Whether an operator must have added the address before, as in etcd. */
  readonly needsReservation?: boolean | undefined;
  readonly listing?: MemberListing | undefined;
}

/** A request to join, as the member that receives it has judged it. */
interface CheckedTerms extends JoinTerms {
  /** Whether the cluster demands a reservation, because the new replica would get data that clients need credentials for. */
  readonly isProtected?: boolean;
}

const refusalTexts: Record<MemberRefusal, string> = {
  'not-available': 'the state version of the cluster has no changes of members',
  removed: 'this replica was removed from the cluster; start it with an empty data directory',
  'other-directory': 'this id or this directory belongs to another replica',
  'address-in-use': 'this address is in use by another member',
  'too-many': 'the cluster has the maximum number of replicas; remove one first',
  'changed-meanwhile': 'the membership was changed concurrently; check it and try again',
  'in-progress': 'another membership change is in progress; `synod member list` shows when it has completed',
  unknown: 'only a learner can become a voter, and only a member can be removed',
  unregistered: 'not every voter has registered its address yet; try again in a moment',
  'no-voter': 'no voter would be left; add another one first',
};

export const membersRefused = (message: string): CallError =>
  new CallError({ code: 'FAILED_PRECONDITION', reason: 'MEMBERS_REFUSED', message });

/** The same call can succeed soon. */
export const membersNotReady = (message: string): CallError =>
  new CallError({ code: 'FAILED_PRECONDITION', reason: 'MEMBERS_NOT_READY', message });

/** Another replica may accept the change: this one can be cut off, or removed. */
const noMajority = (): CallError =>
  new CallError({
    code: 'UNAVAILABLE',
    reason: 'NOT_PROPOSED',
    message: 'not executed: this replica has no contact with a majority of the voters',
  });

const notComplete = (): CallError =>
  new CallError({
    code: 'UNAVAILABLE',
    reason: 'OUTCOME_UNKNOWN',
    message:
      'the membership change was accepted, but is not known to be complete; keep all replicas until `synod member list` shows that it is',
  });

export const named = (ids: readonly ReplicaId[]): string =>
  `replica${ids.length === 1 ? '' : 's'} ${ids.join(' and ')}`;

/** Changes the members for operators and for new replicas. Refuses what would cost the cluster its majority (R18). */
export class MemberOperations {
  readonly #options: MemberOperationsOptions;
  readonly #completion: Completion;
  /** Calls in progress that remove this replica. */
  #ownRemovals = 0;
  #isExpected: (address: string) => boolean = () => false;

  constructor(options: MemberOperationsOptions) {
    this.#options = options;
    this.#completion = new Completion(options);
  }

  /** Whether a caller waits for the removal of this replica. */
  get expectsRemoval(): boolean {
    return this.#ownRemovals > 0;
  }

  /**
   * Refuses the address of another member that is running. That of a stopped member is free, because its replacement often starts
   * on the same machine. @throws CallError
   */
  requireFreeAddress(directory: Incarnation | undefined, address: string): void {
    const { registry, silentAfterMs } = this.#options;
    const running = [
      ...registry.activeReplicas(silentAfterMs),
      ...registry.reachedMembers.map(({ id }) => id),
    ];
    const directoryOf = (id: ReplicaId) =>
      id === registry.me ? registry.incarnation : registry.peer(id).incarnation;
    const holder = running.find((id) => registry.addressOf(id) === address && directoryOf(id) !== directory);
    if (holder === undefined) return;
    const message = `its peer address ${address} is in use by replica ${holder}; check --peer-listen and --advertise`;
    // A peer may have stopped a moment ago.
    throw (holder === registry.me ? membersRefused : membersNotReady)(message);
  }

  /** Whether clients need credentials for the data, counting every change that any member has acknowledged. @throws CallError */
  async isProtected(signal: CancelSignal): Promise<boolean> {
    this.#options.checkOpen();
    await this.#catchUp(signal);
    return this.#options.isProtected();
  }

  /** Lets new replicas at some addresses join a protected cluster without a reservation. */
  admitUnreserved(isExpected: (address: string) => boolean): void {
    this.#isExpected = isExpected;
  }

  /** Registers a new directory as a learner. A copy of the call returns the same id. @throws CallError */
  async join(
    directory: Incarnation,
    address: string,
    signal: CancelSignal,
    terms: CheckedTerms = {},
  ): Promise<JoinedCluster> {
    const { identity, registry } = this.#options;
    this.#options.checkOpen();
    // With the id, the command fails if the reservation is removed or taken meanwhile.
    const id = await this.#reservedId(directory, address, terms, signal);
    const { listing } = terms;
    const result = await this.#propose(
      { kind: 'register', id, directory, address, ...(listing && { listing }) },
      signal,
    );
    if (result.kind !== 'registered') throw new Error(`a registration returned ${result.kind}`);
    return { ...identity, replica: result.id, members: registry.members };
  }

  /** Returns undefined if the replica needs no reservation. @throws CallError */
  async #reservedId(
    directory: Incarnation,
    address: string,
    { needsReservation, isProtected }: CheckedTerms,
    signal: CancelSignal,
  ): Promise<ReplicaId | undefined> {
    if (!needsReservation && !isProtected) return undefined;
    const { membership, registry } = this.#options;
    // Another member may have accepted the reservation a moment ago.
    await this.#catchUp(signal);
    const id = reservedId(membership(), directory, address);
    if (id !== undefined) return id;
    if (!needsReservation && this.#isExpected(address)) return undefined;
    throw membersRefused(
      needsReservation
        ? missingReservation(membership(), registry.members, address)
        : unreservedAddress(address),
    );
  }

  /** Lets one new directory join as a learner at an address, and returns its id. A copy of the call returns the same id. @throws CallError */
  async reserve(address: string, signal: CancelSignal, caller?: Caller): Promise<ReplicaId> {
    await this.#catchUp(signal);
    const earlier = announcedAt(this.#options.membership(), address);
    if (earlier !== undefined) return earlier.id;
    this.requireFreeAddress(undefined, address);
    return this.announce(
      { id: undefined, address, becomesVoter: false, mayShareAddress: true },
      signal,
      caller,
    );
  }

  /** @throws CallError */
  #catchUp(signal: CancelSignal): Promise<void> {
    return this.#options.readBarrier(signal).catch(() => Promise.reject(noMajority()));
  }

  /**
   * Returns the present members to a replica that has joined before. Needs no majority, because the whole cluster may be starting.
   * @throws CallError if the replica belongs to another cluster, or was removed
   */
  rejoin({ replica, clusterId }: JoinedDirectory): JoinedCluster {
    const { identity, registry, membership } = this.#options;
    if (clusterId !== identity.clusterId) throw wrongCluster(identity.clusterId, clusterId);
    const { replicas, nextId, epochs } = membership();
    if (replica < nextId && !replicas.some(({ id }) => id === replica))
      throw new CallError({
        code: 'FAILED_PRECONDITION',
        reason: 'MEMBER_REMOVED',
        message: `replica ${replica} was removed from the cluster, which is in epoch ${latestEpoch({ epochs }).number}`,
      });
    return { ...identity, replica, members: registry.members };
  }

  /** Changes the voters in one step, and returns when the removed replicas are not needed any more (R18). @throws CallError */
  async change(change: VoterChange, signal: CancelSignal, caller?: Caller): Promise<Epoch> {
    const { registry, membership } = this.#options;
    const before = latestEpoch(membership());
    const isOwnRemoval = change.remove.includes(registry.me);
    const leavesAtOnce = isOwnRemoval && !neededReplicas(membership()).includes(registry.me);
    if (isOwnRemoval) this.#ownRemovals += 1;
    try {
      const epoch = await this.begin(change, signal, caller);
      await this.#complete(epoch, leavesAtOnce, signal);
      return epoch;
    } catch (error) {
      // A learner is cut off by the very command that removes it, so it never gets the result of its proposal.
      const isOnlyLearner = leavesAtOnce && change.add.length === 0 && change.remove.length === 1;
      const isUnknown = error instanceof CallError && error.reason === 'OUTCOME_UNKNOWN';
      if (isOnlyLearner && isUnknown && (await this.#completion.removed(signal))) return before;
      throw error;
    } finally {
      if (isOwnRemoval) this.#ownRemovals -= 1;
    }
  }

  /**
   * Makes a learner a voter. A member is listed as a learner until its promotion is settled, so this also succeeds if another call, or
   * the cluster itself, has begun that promotion. @throws CallError
   */
  async promote(id: ReplicaId, signal: CancelSignal, caller?: Caller): Promise<void> {
    const { membership } = this.#options;
    const isAccepted = (): boolean => latestEpoch(membership()).voters.includes(id);
    try {
      if (!isAccepted()) await this.begin({ add: [id], remove: [] }, signal, caller);
    } catch (error) {
      if (!(error instanceof CallError) || !isAccepted()) throw error;
    }
    await this.#complete(latestEpoch(membership()), false, signal);
  }

  /** Waits until the epoch is settled, and the peers know that. @throws CallError */
  async #complete(epoch: Epoch, leavesAtOnce: boolean, signal: CancelSignal): Promise<void> {
    if (!(await this.#completion.settled(epoch, leavesAtOnce, signal))) throw notComplete();
    await this.#completion.spread(signal);
  }

  /**
   * As `change`, but returns as soon as the change is accepted. The first slot that the new voters decide follows a little later, and
   * the replicas carry the change to its end by themselves. The former voters are needed until then. @throws CallError
   */
  async begin({ add, remove }: VoterChange, signal: CancelSignal, caller?: Caller): Promise<Epoch> {
    const { membership } = this.#options;
    // Another replica may have reported the end of the last change already.
    if (!isSettled(membership())) await this.#catchUp(signal);
    const latest = latestEpoch(membership());
    this.#checkHarm(latest, { add, remove });
    this.#checkRegistered(latest, remove);
    const result = await this.#propose(
      { kind: 'change-members', epoch: latest.number, add, remove },
      signal,
      caller,
    );
    if (result.kind !== 'members-changed') throw new Error(`a membership change returned ${result.kind}`);
    return result.epoch;
  }

  /** Stores the address at which a member, or a new replica, will start. Returns its id. @throws CallError */
  async announce(
    replica: Omit<Extract<MemberCommand, { kind: 'announce' }>, 'kind'>,
    signal: CancelSignal,
    caller?: Caller,
  ): Promise<ReplicaId> {
    const result = await this.#propose({ kind: 'announce', ...replica }, signal, caller);
    if (result.kind !== 'registered') throw new Error(`an announcement returned ${result.kind}`);
    await this.#completion.spread(signal);
    return result.id;
  }

  /** @param replaceAfterMs silence after which a learner replaces a voter; 0 for never @throws CallError */
  async setPolicy(replaceAfterMs: number, signal: CancelSignal, caller?: Caller): Promise<void> {
    await this.#propose({ kind: 'set-member-policy', replaceAfterMs }, signal, caller);
  }

  /** @throws CallError if the new voters could not go on, or would soon lose their majority */
  #checkHarm({ voters }: Epoch, { add, remove }: VoterChange): void {
    if (!isSettled(this.#options.membership())) throw membersRefused(refusalTexts['in-progress']);
    const next = [...new Set([...voters, ...add])].filter((id) => !remove.includes(id));
    if (add.length === 0 && next.length === voters.length) return;
    if (next.length === 0) throw membersRefused(refusalTexts['no-voter']);
    const { registry, silentAfterMs, unreachableReason } = this.#options;
    if (!registry.hasActiveMajority(silentAfterMs)) throw noMajority();
    const behind = add.filter((id) => !this.isPromotable(id));
    const silent = voters.filter((id) => !this.isCurrent(id));
    const isHarmless = silent.length === 0 || silent.some((id) => remove.includes(id));
    const serving = next.filter((id) => add.includes(id) || this.isCurrent(id));
    if (isHarmless && includesMajority({ number: 0, firstSlot: 0, voters: next }, serving)) {
      if (behind.length === 0) return;
      const unreachable = behind.find((id) => unreachableReason(id) !== '');
      if (unreachable !== undefined)
        throw membersNotReady(`replica ${unreachable} ${unreachableReason(unreachable)}`);
      throw membersNotReady(`${named(behind)} has not caught up yet; it can become a voter once it has`);
    }
    // A voter that is in contact needs a moment to apply the registration of a learner.
    const late = registry.activeReplicas(silentAfterMs).filter((id) => silent.includes(id));
    if (late.length > 0) throw membersNotReady(`${named(late)} has not caught up yet; try again in a moment`);
    const problem = `${named(silent)} is not responding, so only ${serving.length} of ${next.length} voters would be available`;
    throw membersRefused(
      add.length > 0
        ? `${problem}; replace ${named(silent)} instead`
        : `${problem}; remove or replace ${named(silent)} first`,
    );
  }

  /** @throws CallError if the change would wait for the registration of a silent voter, which may never come (R19) */
  #checkRegistered({ voters }: Epoch, remove: readonly ReplicaId[]): void {
    const { registry, membership, silentAfterMs } = this.#options;
    const active = registry.activeReplicas(silentAfterMs);
    const lost = membership()
      .replicas.filter(
        ({ id, directory }) => directory === undefined && voters.includes(id) && !active.includes(id),
      )
      .map(({ id }) => id);
    if (lost.every((id) => remove.includes(id))) return;
    throw membersRefused(
      lost.length > 1
        ? `${named(lost)} are not responding and have never registered their data directories; start them, or remove them together`
        : `${named(lost)} is not responding and has never registered its data directory; start, remove or replace ${named(lost)} first`,
    );
  }

  /** A learner with a full disk may follow in memory, but could not vote. Neither could one that only calls the others. */
  isPromotable(id: ReplicaId): boolean {
    const { cannotWrite, unreachableReason } = this.#options;
    return this.isCurrent(id) && !cannotWrite(id) && unreachableReason(id) === '';
  }

  /** Whether a replica was in contact lately, knows the present members, and has nearly everything that is decided. */
  isCurrent(id: ReplicaId): boolean {
    const { registry, changedAt, silentAfterMs } = this.#options;
    if (id === registry.me) return true;
    const { lastContactMsAgo = Infinity, behindSlots = Infinity, decidedThrough = -1 } = registry.peer(id);
    const hasCaughtUp = behindSlots <= changeDistanceSlots && decidedThrough >= changedAt();
    return hasCaughtUp && lastContactMsAgo <= silentAfterMs;
  }

  async #propose(command: MemberCommand, signal: CancelSignal, caller?: Caller): Promise<Result> {
    this.#options.checkOpen();
    const problem = memberCommandProblem(command);
    if (problem !== undefined) throw invalidArgument('BAD_REQUEST', problem);
    const result = await this.#options.propose(command, signal, caller).catch((error: unknown) => {
      throw logCallError(error);
    });
    if (result.kind !== 'members-refused') return result;
    const { refusal } = result;
    if (refusal === 'address-in-use' && command.kind === 'announce' && command.mayShareAddress === true)
      throw membersRefused(`${refusalTexts[refusal]}; remove that member first`);
    throw (refusal === 'unregistered' ? membersNotReady : membersRefused)(refusalTexts[refusal]);
  }
}
