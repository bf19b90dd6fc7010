import type { Ballot } from '../../replicated-log/ballot.js';
import type { Envelope } from '../../replicated-log/header.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { Epoch } from '../../replicated-log/membership.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { VoteGuard } from '../../replicated-log/vote-guard.js';
import type { Call } from '../../rpc/call.js';
import { isAborted } from '../../runtime/abort.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import type { Random } from '../../runtime/random.js';
import type { Journal } from '../../storage/journal.js';
import type { AcceptTally } from './accept-tally.js';
import type { EarlyPrepare } from './early-prepare.js';
import { isOwnerBallot, ownerBallot } from './first-round.js';
import type { Instance } from './instances.js';
import { checkFreshBallot } from './invariants.js';
import { claimsOfReply, type MessageChecks } from './message-checks.js';
import type {
  Accept,
  AcceptReply,
  Chosen,
  PaxosLink,
  PaxosRecord,
  Prepare,
  PrepareReply,
} from './messages.js';
import { beginRound, onAcceptReply, onPrepareReply, type Round } from './round.js';
import type { TransitTime } from './transit-time.js';
import type { VoterTimes } from './voter-times.js';

/** Dependencies of a proposer. The local acceptor is called in process, not over RPC. */
export interface ProposerContext {
  readonly registry: PeerRegistry;
  readonly links: ReadonlyMap<ReplicaId, PaxosLink>;
  readonly clock: Clock;
  readonly random: Random;
  readonly checks: MessageChecks;
  /** Timeout of a call to a peer. */
  readonly roundTimeoutMs: number;
  readonly transit: TransitTime;
  readonly voterTimes: VoterTimes;
  /** A proposer waits until the guard permits voting. */
  readonly voteGuard: VoteGuard;
  /**
   * Resolves with true when the round is on disk, which must precede a Prepare with this round (R2, R4). Resolves with
   * false if the disk is full.
   */
  readonly recordRound: (slot: Slot, round: number) => Promise<boolean>;
  readonly localPrepare: (request: Prepare) => Promise<PrepareReply>;
  readonly localAccept: (request: Accept) => Promise<AcceptReply>;
  /**
   * Begins the next instance without a value; undefined if that needs a write first, or if one is prepared already.
   * @param acceptors see `EarlyPrepare`
   */
  readonly prepareNext: (acceptors: number) => EarlyPrepare | undefined;
  /** Returns what follows the replies to an Accept, also after the first majority. */
  readonly tally: (epoch: Epoch, skips: readonly Slot[]) => Pick<AcceptTally, 'add'> | undefined;
  /** Returns the decisions that wait for an Accept to travel with. */
  readonly takeChosen: () => readonly Chosen[];
  /**
   * Called with the decided value, which is then stored here and sent to the peers. `ballot` is undefined if the value
   * was learned from a reply.
   */
  readonly onDecided: (slot: Slot, value: Uint8Array, ballot: Ballot | undefined) => void;
  /** Called when a peer has compacted the slot, which ends the proposer. */
  readonly onPeerCompacted: (peer: ReplicaId, slot: Slot, floor: Slot) => void;
  readonly trace: Trace;
}

const firstBackoffMs = 10;
const backoffLimitMs = 300;

const mebibyte = 2 ** 20;
/** Unless a proposer can wait for longer than another one's round, they interrupt each other forever. */
const collisionLimitMsPerMebibyte = 4000;

/** The timeout of a call that carries a value. */
export const timeoutMsFor = (bytes: number, usualMs: number): number =>
  Math.max(1, bytes / mebibyte) * usualMs;

/**
 * Randomized exponential backoff for competing proposers. Starts at the duration of the round that collided, `tookMs`,
 * because a shorter wait would not separate proposers on slow disks.
 */
export const backoffMs = (attempt: number, random: Random, tookMs = 0, limitMs = backoffLimitMs): number =>
  random.between(0.3, 1) * Math.min(Math.max(firstBackoffMs, tookMs) * 2 ** attempt, limitMs);

export interface Proposal {
  readonly slot: Slot;
  /** Its voters decide the slot. */
  readonly epoch: Epoch;
  readonly value: Uint8Array;
  /** The highest round that this replica may have used or promised in this instance. New ballots exceed it. */
  readonly above: number;
  /** The Prepare of the first round, if it was sent before there was a value. */
  readonly early: EarlyPrepare | undefined;
  /** Whether the Prepare of the next instance travels with Accept. */
  readonly preparesNext: boolean;
  /** Set if the slot is claimed: the first round has the owner's ballot, and its Accept carries these skips (R33). */
  readonly skips?: readonly Slot[] | undefined;
  readonly instance: Pick<Instance, 'offeredBytes'>;
}

interface SentAccept extends Accept {
  readonly accepted: Set<ReplicaId>;
}

/** What the rounds of one proposal have seen. */
interface Attempts {
  lastAccept: SentAccept | undefined;
  hasMetFullDisk: boolean;
  /** Of the largest value so far. The proposer of a no-op can find a large value in a promise. */
  bytes: number;
}

/** Runs rounds with increasing ballots until the instance is decided or truncated, or `signal` aborts. */
export async function propose(
  context: ProposerContext,
  proposal: Proposal,
  signal: CancelSignal,
): Promise<void> {
  const { slot, above } = proposal;
  if (!context.voteGuard.canVote) await context.voteGuard.votingAllowed;
  let { early } = proposal;
  let last: Ballot | undefined;
  /** Reusable ballot: no Accept was sent under it. */
  let reusable = proposal.skips === undefined ? early?.request.ballot : ownerBallot;
  let highestRound = above;
  const attempts: Attempts = {
    lastAccept: undefined,
    hasMetFullDisk: false,
    bytes: proposal.value.length,
  };
  for (let attempt = 0; !isAborted(signal); attempt += 1) {
    if (attempts.hasMetFullDisk && (await repeatAccept(context, proposal.epoch, attempts, signal))) return;
    const ballot: Ballot = reusable ?? { round: highestRound + 1, replica: context.registry.me };
    if (ballot !== reusable) {
      checkFreshBallot(slot, last, ballot);
      if (!(await context.recordRound(slot, ballot.round))) {
        attempts.hasMetFullDisk = true;
        await context.clock.sleep(backoffMs(attempt, context.random), signal);
        continue;
      }
      if (isAborted(signal)) return;
      last = ballot;
    }
    const beganMs = context.clock.now();
    const outcome = await runRound(context, { ...proposal, early }, ballot, attempts, signal);
    // A promise with a large value arrives too late for a proposer that does not expect its size.
    attempts.bytes = Math.max(attempts.bytes, proposal.instance.offeredBytes);
    let collidedForMs = 0;
    context.trace('round', { slot, round: ballot.round, outcome: outcome.phase });
    if (isAborted(signal)) return;
    reusable = undefined;
    switch (outcome.phase) {
      case 'chosen':
      case 'learned':
        context.onDecided(slot, outcome.value, outcome.phase === 'chosen' ? ballot : undefined);
        return;
      case 'compacted':
        context.onPeerCompacted(outcome.from, slot, outcome.floor);
        return;
      case 'lost':
        highestRound = Math.max(above, ballot.round, outcome.highestPromised?.round ?? 0);
        collidedForMs = context.clock.now() - beganMs;
        break;
      case 'preparing':
        // Repeats the same ballot, which acceptors treat as a duplicate (R4). So no records accumulate while there is
        // no majority.
        reusable = ballot;
        if (early === undefined) break;
        // The peers may have lost the other Accept, or not know that it can carry a Prepare.
        early = undefined;
        continue;
      case 'accepting':
        highestRound = Math.max(above, ballot.round);
    }
    early = undefined;
    // The decision of the other proposer ends this wait.
    const yieldMs = outcome.phase === 'lost' ? context.transit.ms : 0;
    const limitMs = outcome.phase === 'lost' ? (collisionLimitMsPerMebibyte * attempts.bytes) / mebibyte : 0;
    await context.clock.sleep(
      yieldMs + backoffMs(attempt, context.random, collidedForMs, Math.max(backoffLimitMs, limitMs)),
      signal,
    );
  }
}

function collectPromises(
  context: ProposerContext,
  { slot, epoch, value, early }: Proposal,
  ballot: Ballot,
  attempts: Attempts,
  signal: CancelSignal,
): Promise<Round> {
  return broadcast<Prepare, PrepareReply>(context, attempts, {
    from: beginRound(ballot),
    request: { slot, ballot },
    local: context.localPrepare,
    call: (link) => link.prepare,
    sent: 'prepare-sent',
    fold: (round, replica, reply) => onPrepareReply(round, epoch, replica, reply, value),
    onAnswer: (_, reply) => {
      if (reply?.kind === 'refused' && reply.reason === 'no-space') attempts.hasMetFullDisk = true;
      if (reply?.kind === 'promise' && reply.vote !== undefined)
        attempts.bytes = Math.max(attempts.bytes, reply.vote.value.length);
    },
    early,
    signal,
  });
}

async function runRound(
  context: ProposerContext,
  proposal: Proposal,
  ballot: Ballot,
  attempts: Attempts,
  signal: CancelSignal,
): Promise<Round> {
  const { slot, epoch, value, preparesNext } = proposal;
  const skips = isOwnerBallot(ballot) ? proposal.skips : undefined;
  const prepared: Round =
    skips === undefined
      ? await collectPromises(context, proposal, ballot, attempts, signal)
      : { phase: 'accepting', ballot, value, accepted: new Set() };
  if (prepared.phase !== 'accepting' || signal.aborted) return prepared;
  const accepted = new Set<ReplicaId>();
  attempts.lastAccept = { slot, ballot, value: prepared.value, accepted };
  const next = preparesNext ? context.prepareNext(context.links.size + 1) : undefined;
  const chosen = context.takeChosen();
  const tally = context.tally(epoch, skips ?? []);
  traceCompanions(context, next, chosen);
  return broadcast<Accept, AcceptReply>(context, attempts, {
    from: prepared,
    request: {
      slot,
      ballot,
      value: prepared.value,
      ...(next && { prepare: next.request }),
      ...(chosen.length > 0 && { chosen }),
      ...(skips && { skips }),
    },
    local: context.localAccept,
    call: (link) => link.accept,
    sent: 'accept-sent',
    fold: (round, replica, reply) => onAcceptReply(round, epoch, replica, reply),
    onAnswer: (replica, reply) => {
      if (reply?.kind === 'accept-ok' && epoch.voters.includes(replica)) accepted.add(replica);
      next?.add(replica, reply?.prepared);
      tally?.add(replica, reply);
    },
    signal,
  });
}

/**
 * Asks again for the votes of an earlier ballot, and decides if a majority has cast them. A new ballot needs space for promises, but a
 * vote is confirmed without a write. Otherwise a value that was chosen unnoticed would block all reads on full disks (R15).
 * @returns whether the proposal is over
 */
async function repeatAccept(
  context: ProposerContext,
  epoch: Epoch,
  attempts: Attempts,
  signal: CancelSignal,
): Promise<boolean> {
  attempts.hasMetFullDisk = false;
  if (attempts.lastAccept === undefined) return false;
  const { accepted, ...request } = attempts.lastAccept;
  const { phase } = await broadcast<Accept, AcceptReply>(context, attempts, {
    from: { phase: 'accepting', ballot: request.ballot, value: request.value, accepted },
    request,
    local: context.localAccept,
    call: (link) => link.accept,
    sent: 'accept-sent',
    fold: (round, replica, reply) =>
      reply.kind === 'accept-ok' ? onAcceptReply(round, epoch, replica, reply) : round,
    signal,
  });
  if (signal.aborted) return true;
  if (phase !== 'chosen') return false;
  context.onDecided(request.slot, request.value, request.ballot);
  return true;
}

/** Traces the messages that travel with an Accept. */
function traceCompanions(
  { links, trace }: ProposerContext,
  next: EarlyPrepare | undefined,
  chosen: readonly Chosen[],
): void {
  for (const to of links.keys()) {
    if (next !== undefined) {
      const { slot, ballot } = next.request;
      trace('prepare-sent', { slot, round: ballot.round, to });
    }
    for (const { slot } of chosen) trace('decide-sent', { slot, to });
  }
}

interface Broadcast<Request extends Prepare, Reply extends PrepareReply | AcceptReply> {
  readonly from: Round;
  readonly request: Request;
  readonly local: (request: Request) => Promise<Reply>;
  readonly call: (link: PaxosLink) => Call<Envelope<Request>, Envelope<Reply>>;
  /** Trace event emitted for each peer that the request was sent to. */
  readonly sent: string;
  readonly fold: (round: Round, replica: ReplicaId, reply: Reply) => Round;
  /** Called once for each acceptor, also after the end of the phase; without a reply if the call failed. */
  readonly onAnswer?: (replica: ReplicaId, reply: Reply | undefined) => void;
  /** Collects the replies if the request was already sent. */
  readonly early?:
    | {
        readonly acceptors: number;
        forwardTo(receive: (replica: ReplicaId, reply: Reply | undefined) => void): void;
      }
    | undefined;
  readonly signal: CancelSignal;
}

/**
 * Sends one request to every acceptor, including the local one, and folds the replies into the round. Resolves when the
 * round leaves its phase or every acceptor has replied or failed.
 */
function broadcast<Request extends Prepare, Reply extends PrepareReply | AcceptReply>(
  context: ProposerContext,
  { bytes }: Attempts,
  plan: Broadcast<Request, Reply>,
): Promise<Round> {
  const { registry, links, roundTimeoutMs } = context;
  return new Promise((resolve) => {
    let round = plan.from;
    let pending = plan.early?.acceptors ?? links.size + 1;
    const finish = () => {
      plan.signal.removeEventListener('abort', finish);
      resolve(round);
    };
    const answered = (replica: ReplicaId, reply: Reply | undefined) => {
      pending -= 1;
      plan.onAnswer?.(replica, reply);
      if (reply !== undefined) round = plan.fold(round, replica, reply);
      if (round.phase !== plan.from.phase || pending === 0) finish();
    };
    plan.signal.addEventListener('abort', finish);
    if (plan.early !== undefined) {
      plan.early.forwardTo(answered);
      return;
    }
    const sentMs = context.clock.now();
    const responders = [registry.me];
    const responded = (replica: ReplicaId, reply: Reply): void => {
      // The other replies need no fsync.
      if (reply.kind === 'promise' || reply.kind === 'accept-ok')
        context.voterTimes.add(replica, context.clock.now() - sentMs);
      if (replica !== registry.me && reply.kind !== 'refused') {
        responders.push(replica);
        context.voterTimes.addOrder(responders);
      }
      answered(replica, reply);
    };
    for (const [replica, link] of links) {
      plan
        .call(link)(registry.envelope(replica, plan.request), {
          timeoutMs: timeoutMsFor(bytes, roundTimeoutMs),
        })
        .then(({ header, body }) => {
          context.checks.accept(header, claimsOfReply(body));
          context.transit.responseMs.add(context.clock.now() - sentMs);
          return body;
        })
        .then(
          (body) => responded(replica, body),
          () => answered(replica, undefined),
        );
      context.trace(plan.sent, { slot: plan.request.slot, round: plan.request.ballot.round, to: replica });
    }
    plan.local(plan.request).then(
      (reply) => responded(registry.me, reply),
      () => answered(registry.me, undefined),
    );
  });
}

/**
 * Persists rounds before a Prepare carries them (R2, R4). A record covers every lower round, so most proposals write
 * none.
 */
export class DurableRound {
  #appended: number;
  #durable: number;

  /** @param base the highest round persisted before this start; proposers use only higher rounds */
  constructor(
    private readonly journal: Journal<PaxosRecord>,
    readonly base: number,
    private readonly trace: Trace,
  ) {
    this.#appended = base;
    this.#durable = base;
  }

  /** The highest round that this replica may have used. */
  get highest(): number {
    return this.#appended;
  }

  isDurable(round: number): boolean {
    return round <= this.#durable;
  }

  /**
   * Resolves with true when `round` or a higher round is on disk. Resolves with false, without writing, if the disk is
   * full.
   */
  async persist(round: number): Promise<boolean> {
    if (round <= this.#durable) return true;
    const isNew = round > this.#appended;
    if (isNew && !this.journal.hasSpace) return false;
    this.#appended = Math.max(this.#appended, round);
    await this.journal.append(isNew ? [{ kind: 'round', round }] : []);
    this.#durable = Math.max(this.#durable, round);
    this.trace('round-synced', { round });
    return true;
  }
}
